//! A runner for the jobs of `examples/ci`, on this machine, which is no node. It does not evaluate their triggers.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use yaml_json::Dialect;

use crate::support::{CommandOutput, drover, tests_dir};

pub const PREVIEW_DOMAIN: &str = "preview.example.com";
/// An example of the slug that GitLab derives from the name of an environment.
pub const ENVIRONMENT_SLUG: &str = "preview-fix-login-x7k2p9";

/// An event of GitHub, with its branch.
#[derive(Clone, Copy)]
pub enum Event<'a> {
    Push(&'a str),
    Delete(&'a str),
}

#[derive(Clone, Copy)]
pub struct Runner<'a> {
    /// The checked-out repository.
    pub project: &'a Path,
    /// A directory with `ENVIRONMENT.txt` for the credentials of each environment.
    pub home: &'a Path,
    pub release_url: &'a str,
}

impl Runner<'_> {
    /// Runs a script with the client and the credentials of an environment.
    pub fn run(self, environment: &str, script: &str) -> CommandOutput {
        let script = format!("drover() {{ '{}' \"$@\"; }}\n{script}", drover().display());
        CommandOutput::run(self.shell(&script).env("DROVER_CREDENTIALS", self.credentials(environment)))
    }

    /// Runs the job of a workflow of the same name, and returns its summary.
    pub fn run_github(self, name: &str, event: Event<'_>) -> String {
        let job = &read(&format!("github/{name}.yml"))["jobs"][name];
        let (condition, branch) = match event {
            Event::Push(branch) => ("github.event_name == 'push'", branch),
            Event::Delete(branch) => ("github.event_name == 'delete'", branch),
        };
        let expressions = BTreeMap::from([
            ("${{ secrets.DROVER_CREDENTIALS }}", self.credentials(text(&job["environment"]))),
            ("${{ vars.DROVER_RELEASE_URL }}", self.release_url.to_owned()),
            ("${{ vars.PREVIEW_DOMAIN }}", PREVIEW_DOMAIN.to_owned()),
            (
                "${{ github.event_name == 'delete' && github.event.ref || github.ref_name }}",
                branch.to_owned(),
            ),
        ]);
        let temp = tempfile::tempdir().unwrap();
        let written = |file: &str| fs::read_to_string(temp.path().join(file)).unwrap_or_default();
        let mut dir = temp.path();
        let steps = job["steps"].as_array().unwrap().iter();
        for step in steps.filter(|step| step["if"].as_str().is_none_or(|it| it == condition)) {
            let Some(script) = step["run"].as_str() else {
                assert!(text(&step["uses"]).starts_with("actions/checkout@"), "{step}");
                dir = self.project;
                continue;
            };
            assert!(!script.contains("${{"), "an expression becomes shell code: {script}");
            let mut command = self.shell(script);
            command.current_dir(dir).env("RUNNER_TEMP", temp.path());
            command.envs(
                ["GITHUB_ENV", "GITHUB_PATH", "GITHUB_STEP_SUMMARY"].map(|it| (it, temp.path().join(it))),
            );
            command.envs(written("GITHUB_ENV").lines().filter_map(|line| line.split_once('=')));
            command.env("PATH", format!("{}{}", written("GITHUB_PATH").replace('\n', ":"), search_path()));
            for (variable, expression) in step["env"].as_object().into_iter().flatten() {
                command.env(variable, &expressions[text(expression)]);
            }
            CommandOutput::run(&mut command).success();
        }
        written("GITHUB_STEP_SUMMARY").trim().to_owned()
    }

    /// Runs a job, and returns the URL of its environment.
    pub fn run_gitlab(self, name: &str) -> String {
        let file = read("gitlab-ci.yml");
        let job = &file[name];
        let scripts = [&file[text(&job["extends"])]["before_script"], &job["script"]];
        let lines: Vec<&str> = scripts.into_iter().flat_map(|it| it.as_array().unwrap()).map(text).collect();
        let environment = text(&job["environment"]["name"]).split('/').next().unwrap();
        let temp = tempfile::tempdir().unwrap();
        let mut command = self.shell(&lines.join("\n"));
        if job["variables"]["GIT_STRATEGY"] == "none" {
            command.current_dir(temp.path());
        }
        command.env("TMPDIR", temp.path()).env("DROVER_RELEASE_URL", self.release_url);
        command.env("DROVER_CREDENTIALS", self.credentials(environment));
        command.env("CI_ENVIRONMENT_SLUG", ENVIRONMENT_SLUG).env("PREVIEW_DOMAIN", PREVIEW_DOMAIN);
        CommandOutput::run(&mut command).success();
        let url = job["environment"]["url"].as_str().unwrap_or_default();
        url.replace("$CI_ENVIRONMENT_SLUG", ENVIRONMENT_SLUG).replace("$PREVIEW_DOMAIN", PREVIEW_DOMAIN)
    }

    fn shell(self, script: &str) -> Command {
        let mut command = Command::new("timeout");
        command.args(["300", "bash", "-ec", script]).current_dir(self.project);
        command.env_clear().env("PATH", search_path()).env("HOME", self.home);
        // A step that lacks its credentials must not reach a daemon of this machine.
        command.env("DROVER_HOST", format!("unix://{}/missing.sock", self.home.display()));
        command
    }

    fn credentials(self, environment: &str) -> String {
        fs::read_to_string(self.home.join(format!("{environment}.txt"))).unwrap().trim().to_owned()
    }
}

fn read(file: &str) -> Value {
    let yaml = fs::read_to_string(tests_dir().join("../examples/ci").join(file)).unwrap();
    yaml_json::parse(&yaml, Dialect::Untyped).unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

pub(super) fn search_path() -> String {
    std::env::var("PATH").unwrap()
}
