//! The commands with which a team carries out its steps.

use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use super::checkout;
use super::cluster::{Cluster, MANAGER};
use super::model::{Model, Violation};
use super::project::{Project, Stack};
use super::step::{Edit, Step};
use crate::support::{CommandOutput, WAIT_SECONDS_MAX, drover};

/// The time after which the team interrupts a command that may wait for ever.
const PATIENCE_SECONDS: u64 = 20;

pub struct Team<'a> {
    cluster: &'a Cluster,
    stack: &'a Stack,
    project: Project,
    /// The bundle of a developer with the role `deploy`.
    credentials: Option<String>,
    dir: PathBuf,
    /// The end of the team's last backup. The cluster may have made later ones by itself.
    backup_time: String,
    /// The steps and commands up to now.
    pub transcript: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum User {
    Developer,
    Administrator,
}

impl<'a> Team<'a> {
    pub fn new(cluster: &'a Cluster, stack: &'a Stack, project: Project) -> Self {
        let create_user = format!("user create {0} --role deploy --stack {0} --bundle", stack.name);
        Self {
            cluster,
            stack,
            project,
            credentials: project.has_deploy_role.then(|| cluster.administer(&create_user).success()),
            dir: PathBuf::new(),
            backup_time: String::new(),
            transcript: Vec::new(),
        }
    }

    /// Carries out a step that leads to the state of `model`. Its commands have to succeed: clause 4.
    pub fn perform(&mut self, step: Step, model: &Model) -> Result<(), Violation> {
        self.dir = checkout::write(self.cluster, self.stack, model);
        if step == Step::RenameDatabaseWithoutPrune {
            // This may be refused, or wait. The database notices if it runs twice.
            let _ = self.run(User::Developer, &self.deploy_command(""), PATIENCE_SECONDS);
        }
        for (user, line) in self.commands(step, model) {
            self.run(user, &line, WAIT_SECONDS_MAX)?;
        }
        if step == Step::BackUp {
            self.backup_time = CommandOutput::run(Command::new("date").args(["-u", "+%FT%T.%NZ"])).success();
        }
        Ok(())
    }

    pub fn note_tolerated(&mut self, defect: &str) {
        let line = format!("  known defect: {defect}");
        if !self.transcript.contains(&line) {
            self.transcript.push(line);
        }
    }

    fn commands(&self, step: Step, model: &Model) -> Vec<(User, String)> {
        use User::{Administrator, Developer};
        let stack = &self.stack.name;
        let scale =
            |count| format!("service scale --detach=false {stack}_{}={count}", model.version.web_name);
        let removes_service =
            |edit: &Edit| matches!(edit, Edit::AddOrRemoveWorker | Edit::RenameWeb | Edit::RenameDatabase);
        let flags = if step.edits().iter().any(removes_service) { " --prune" } else { "" };
        let mut commands = Vec::new();
        if !self.project.is_built && (step == Step::FirstDeployment || step.edits().contains(&Edit::Code)) {
            commands.push((
                Administrator,
                format!("drover build --push -t {} .", self.stack.image(&model.version)),
            ));
        }
        if step == Step::RemoveAndDeploy {
            commands.push((Developer, format!("drover stack rm --detach=false {stack}")));
        }
        commands.push(match step {
            Step::FirstDeployment
            | Step::Deploy(_)
            | Step::RenameDatabaseWithoutPrune
            | Step::UseAnotherCheckout
            | Step::RemoveAndDeploy => (Developer, self.deploy_command(flags)),
            Step::Scale(count) => (Developer, format!("drover {}", scale(count))),
            Step::ScaleWithDocker(count) => (Administrator, format!("docker {}", scale(count))),
            Step::RollBack => (Developer, format!("drover stack rollback --detach=false {stack}")),
            Step::BackUp => (Administrator, format!("drover backup run {stack}")),
            Step::Restore => {
                (Administrator, format!("drover backup restore --at {} {stack}", self.backup_time))
            }
        });
        commands
    }

    fn deploy_command(&self, flags: &str) -> String {
        let build = if self.project.is_built { " --build" } else { "" };
        format!("drover stack deploy --detach=false{build}{flags} -c compose.yaml {}", self.stack.name)
    }

    fn run(&mut self, user: User, line: &str, seconds_max: u64) -> Result<(), Violation> {
        let (program, args) = line.split_once(' ').unwrap();
        let mut command = self.environment(user);
        command.args(["timeout", "--verbose", "--kill-after=5", &seconds_max.to_string()]);
        command.arg(if program == "drover" { drover().canonicalize().unwrap() } else { program.into() });
        let started = Instant::now();
        let output = CommandOutput::run(command.args(args.split(' ')));
        let (status, seconds) = (output.code.unwrap_or(-1), started.elapsed().as_secs());
        self.transcript.push(format!("  $ {line}    # status {status} after {seconds} s"));
        if output.is_success() {
            return Ok(());
        }
        let stderr = last_lines(&output.stderr);
        let printed = format!("{}\n{stderr}", last_lines(&output.stdout));
        self.transcript.extend(printed.trim().lines().map(|line| format!("    {line}")));
        Err(Violation::CommandFailed { stderr })
    }

    /// Returns an `env` that runs its further arguments in the checkout, connected to the lab and to no other cluster.
    fn environment(&self, user: User) -> Command {
        let lab = &self.cluster.lab;
        let mut env =
            if self.project.is_on_server { lab.command_on(MANAGER, &["env"]) } else { Command::new("env") };
        env.args(["--ignore-environment", "--chdir"]).arg(&self.dir);
        env.arg(format!("PATH={}", std::env::var("PATH").unwrap()));
        env.arg(format!("HOME={}", self.cluster.projects.path().display()));
        let socket = lab.socket(MANAGER);
        match self.credentials.as_ref().filter(|_| user == User::Developer) {
            Some(bundle) => env.arg(format!("DROVER_CREDENTIALS={bundle}")),
            None => {
                env.args(["DROVER", "DOCKER"].map(|name| format!("{name}_HOST=unix://{}", socket.display())))
            }
        };
        env
    }
}

fn last_lines(text: &str) -> String {
    let lines = Vec::from_iter(text.lines());
    lines[lines.len().saturating_sub(6)..].join("\n")
}
