//! The output of both clients, compared with the transcripts in `tests/golden`.

use std::path::Path;

use crate::support::{Client, Lab, PYTHON, tests_dir};

/// The transcripts of a release.
pub struct Transcripts<'a> {
    /// The start of the names of their labs.
    pub lab_prefix: &'a str,
    /// The directory `tests` of the release.
    pub tests_dir: &'a Path,
    /// The commands whose output has changed on purpose since that release.
    pub changed_commands: &'a [&'a str],
}

impl Transcripts<'_> {
    /// Runs a transcript in a new lab. `environment` has arguments of `env`.
    pub fn check(&self, transcript: &str, program: &str, environment: &[&str]) {
        let workers = u8::from(transcript == "swarm");
        // Names of labs are short.
        let lab = Lab::start(&format!("{}-{transcript:.8}", self.lab_prefix), 1, workers);
        Client { lab: &lab, host: "m1", program: "drover" }.load("busybox");
        let dir = self.tests_dir.join("golden");
        let (runner, file) = (dir.join("run.py"), dir.join(format!("{transcript}.txt")));
        let command = [PYTHON, runner.to_str().unwrap(), program, file.to_str().unwrap()];

        let output = lab.run("m1", &[&["env"], environment, &command].concat());

        let heading = format!("{transcript}.txt: $ ");
        let differing = Vec::from_iter(output.stderr.lines().filter_map(|line| line.strip_prefix(&heading)));
        if differing.is_empty() || differing.iter().any(|command| !self.changed_commands.contains(command)) {
            output.success();
        }
    }
}

fn check(transcript: &str) {
    let transcripts = Transcripts { lab_prefix: "golden", tests_dir: &tests_dir(), changed_commands: &[] };
    // An update records the output of the first.
    for program in ["drover", "docker"] {
        transcripts.check(transcript, program, &[]);
    }
}

#[test]
fn commands_on_containers() {
    check("containers");
}

#[test]
fn commands_on_images() {
    check("images");
}

#[test]
fn commands_on_networks_and_volumes() {
    check("networks-volumes");
}

#[test]
fn commands_on_services_and_stacks() {
    check("services");
}

#[test]
fn commands_on_nodes_secrets_and_the_cluster() {
    check("swarm");
}
