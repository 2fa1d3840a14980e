//! The commands with which a team carries out its steps.

use std::collections::BTreeSet;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use super::adopted_files::Conflict;
use super::checkout::{self, Checkout, Directory};
use super::cluster::{Cluster, MANAGER};
use super::diagnosis::Diagnosis;
use super::model::Model;
use super::outage::OutageRun;
use super::project::{Files, Project, Stack, Variables};
use super::scenario::judge_replicas;
use super::servers;
use super::step::{Client, Defect, Edit, Fault, Incident, Mistake, Outage, Recovery, ServerChange, Step};
use super::violation::Violation;
use super::visitors::Visitors;
use crate::support::{CommandOutput, WAIT_SECONDS_MAX, drover, is_full_size};

/// The time after which the team interrupts a command that may wait for ever.
const PATIENCE_SECONDS: u64 = 20;
/// The time within which a release ends that only a timeout can fail. The team waits that long only in a full-size run.
const TIMEOUT_SECONDS_MAX: u64 = 15 * 60;
/// The time after which the team presses Ctrl-C. The deployment is then in any of its stages.
const INTERRUPT_SECONDS: u64 = 2;
/// The interval at which a colleague looks for a new release. A fault thus meets it in any of its early stages.
const HISTORY_INTERVAL: Duration = Duration::from_secs(1);
/// The time of ordinary traffic before a spike, with which it is compared.
const CALM_TIME: Duration = Duration::from_secs(25);
/// The exit status of `timeout` for a command that it has interrupted.
const TIMED_OUT: i32 = 124;

#[derive(Clone)]
pub struct Team<'a> {
    cluster: &'a Cluster,
    stack: &'a Stack,
    project: Project,
    /// The bundle of a developer with the role `deploy`.
    credentials: Option<String>,
    dir: Directory,
    /// The value that the team has given to `stack env`.
    stored_variable: Option<u32>,
    /// Each untracked file with a content, and the number of a checkout that has deployed it.
    deployed_values: BTreeSet<(&'static str, u32, u32)>,
    /// The team's last backup, for `--at`. The cluster may have made later ones by itself.
    backup: String,
    /// Set from a restore that says so until the next deployment.
    has_undone_migration: bool,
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
            dir: Directory::default(),
            stored_variable: None,
            deployed_values: BTreeSet::new(),
            backup: String::new(),
            has_undone_migration: false,
            transcript: Vec::new(),
        }
    }

    /// Carries out a step that leads to the state of `model`. Its harmless commands have to succeed: clause 4.
    pub fn perform(&mut self, step: Step, before: &Model, model: &Model) -> Result<(), Violation> {
        if let Step::Repair(incident) = step {
            self.repair(incident, model)?;
        }
        if let Step::BadRelease(defect, recovery, fault) = step {
            let bad = before.with_defect(defect).expect("the model has accepted the step");
            self.release_bad_version(&bad, defect, recovery, fault)?;
        }
        if step.edits().contains(&Edit::ImportVariables) {
            self.run(User::Administrator, &format!("drover stack env import {}", self.stack.name))?;
            self.stored_variable = Some(before.version.variable);
        }
        self.check_out(model, step == Step::FirstDeployment || step.edits().contains(&Edit::Code))?;
        if self.dir.lacks_local_file() {
            self.provide_local_file(step, before, model)?;
        }
        if step == Step::RenameDatabaseWithoutPrune {
            // This may be refused, or wait. The database notices if it runs twice.
            let line = self.deploy_command(" --prune=false");
            self.execute(User::Developer, &line, PATIENCE_SECONDS);
        } else if step == Step::InterruptDeployment {
            self.execute(User::Developer, &self.deploy_command(""), INTERRUPT_SECONDS);
        } else if let Step::DeployAfterMistake(mistake, _) = step {
            self.deploy_with_mistake(mistake, before)?;
        } else if step == Step::DeployDevelopmentValues {
            self.deploy_development_values(model)?;
        } else if let Step::DisturbedRelease(fault) = step {
            require_success(&self.deploy_with_fault(model, "", WAIT_SECONDS_MAX, Some(fault))?)?;
        }
        let conflicts = before.adopted.conflicts(before, model);
        for (user, line) in self.commands(step, before, model) {
            let output = if let Some(file) = self.value_of_another_checkout(step, before, model) {
                self.deploy_new_value(&line, file, before)?
            } else if conflicts.is_empty() {
                self.execute(user, &line, WAIT_SECONDS_MAX)
            } else {
                self.deploy_over_adopted_files(&line, &conflicts, before)?
            };
            require_success(&output)?;
            if step == Step::BackUp {
                self.backup = backup_selector(&output.stdout);
            }
        }
        self.record_deployed_values(step, model);
        let mut administrator =
            servers::Administrator { cluster: self.cluster, transcript: &mut self.transcript };
        if let Step::ChangeServer(change) = step {
            administrator.change_server(change, Visitors::new(self.cluster, &self.project, self.stack))?;
        } else if step == Step::LoseAllServers {
            self.cluster.power_off(&self.cluster.lab.hosts());
            self.cluster.start_empty(&self.cluster.lab.hosts());
            administrator.restore_cluster()?;
        } else if let Step::Outage(outage, store) = step {
            OutageRun::new(administrator, self.stack, before).perform(outage, store)?;
        }
        let deploys = matches!(step, Step::Deploy(_) | Step::DeployFrom(..) | Step::DeployAfterMistake(..));
        if deploys || matches!(step, Step::InterruptDeployment | Step::BadRelease(..) | Step::RollBack) {
            self.check_history(1, "succeeded")?;
        }
        Ok(())
    }

    /// Deploys with a mistake. The command has to name it, and to leave the former version as it is.
    fn deploy_with_mistake(&mut self, mistake: Mistake, before: &Model) -> Result<(), Violation> {
        let line = match mistake {
            Mistake::FailingGit | Mistake::MissingEnvFile => self.deploy_command(""),
            Mistake::ForgottenFile => format!("drover stack deploy -c compose.yaml {}", self.stack.name),
        };
        let (dir, cause) = (self.dir.clone(), mistake.cause(&self.project));
        dir.with_defect(mistake, || self.require_refusal(&line, cause, before))
    }

    /// Deploys a colleague's clone, in which one untracked file at a time has a value for development.
    fn deploy_development_values(&mut self, model: &Model) -> Result<(), Violation> {
        let (own_dir, mut colleague) = (self.dir.clone(), model.clone());
        colleague.checkout = Checkout::OF_COLLEAGUE;
        for (file, _) in untracked_values(model) {
            self.dir = checkout::write(self.cluster, self.stack, &colleague);
            self.dir.add_local_file();
            self.dir.write_development_value(file);
            self.require_refusal(&self.deploy_command(""), file, model)?;
        }
        self.dir = own_dir;
        Ok(())
    }

    fn record_deployed_values(&mut self, step: Step, model: &Model) {
        if step == Step::RemoveAndDeploy {
            self.deployed_values.clear();
        }
        for (file, value) in untracked_values(model) {
            self.deployed_values.insert((file, value, model.version.origin.number));
        }
    }

    /// Returns an untracked file that a step edits in a checkout that has never deployed its running content.
    fn value_of_another_checkout(&self, step: Step, before: &Model, model: &Model) -> Option<&'static str> {
        for ((file, old), (_, new)) in untracked_values(before).into_iter().zip(untracked_values(model)) {
            let is_edited = old != new && step != Step::RollBack;
            if is_edited && !self.deployed_values.contains(&(file, old, model.checkout.number)) {
                return Some(file);
            }
        }
        None
    }

    /// No orchestrator can tell such an edit from a value for development, so the team confirms it after a refusal.
    fn deploy_new_value(
        &mut self,
        line: &str,
        file: &'static str,
        before: &Model,
    ) -> Result<CommandOutput, Violation> {
        let earlier = self.latest_release();
        let output = self.execute(User::Developer, line, WAIT_SECONDS_MAX);
        if output.is_success() || !output.stderr.contains(file) || self.latest_release() != earlier {
            return Ok(output);
        }
        judge_replicas(before, &mut Visitors::new(self.cluster, &self.project, self.stack))?;
        let line = line.replace("stack deploy", "stack deploy --accept-risk untracked-file");
        Ok(self.execute(User::Developer, &line, WAIT_SECONDS_MAX))
    }

    /// Deploys, and follows the remedy for each expected conflict. Returns the output of the last attempt.
    fn deploy_over_adopted_files(
        &mut self,
        line: &str,
        conflicts: &[Conflict],
        before: &Model,
    ) -> Result<CommandOutput, Violation> {
        let (earlier, mut remaining) = (self.latest_release(), Vec::from_iter(conflicts));
        loop {
            let output = self.execute(User::Developer, line, WAIT_SECONDS_MAX);
            if output.is_success() {
                let missed = remaining.iter().find(|conflict| conflict.is_certain);
                return missed
                    .map_or(Ok(output), |conflict| Err(Violation::NotRefused { cause: conflict.file }));
            }
            let remedy = overwrite_command(&output).unwrap_or_default();
            let copied = remedy.split(' ').nth(2);
            let Some(index) = remaining.iter().position(|conflict| copied == Some(conflict.file)) else {
                return Ok(output);
            };
            if self.latest_release() != earlier {
                return Err(Violation::NotRefused { cause: remaining[index].file });
            }
            // Each remedy changes what the replicas serve.
            if remaining.len() == conflicts.len() {
                judge_replicas(before, &mut Visitors::new(self.cluster, &self.project, self.stack))?;
            }
            self.run(User::Developer, &remedy)?;
            remaining.remove(index);
        }
    }

    /// Copies the ignored file to a fresh clone, after the refusal of the upload that would delete it.
    fn provide_local_file(&mut self, step: Step, before: &Model, model: &Model) -> Result<(), Violation> {
        let service = format!("{}_{}", self.stack.name, before.version.web_name);
        let format = "'{{range .Spec.TaskTemplate.ContainerSpec.Mounts}}{{.Type}}:{{.Target}},{{end}}'";
        let mounts = self.cluster.administer(&format!("service inspect --format {format} {service}"));
        // A stack that an earlier version has deployed may have a host path instead.
        if mounts.stdout.contains("image:/conf,") {
            let line = self.deploy_command(&self.deployment_flags(step, before, model));
            self.require_refusal(&line, checkout::LOCAL_FILE, before)?;
        }
        self.dir.add_local_file();
        Ok(())
    }

    fn require_refusal(&mut self, line: &str, cause: &'static str, before: &Model) -> Result<(), Violation> {
        let earlier = self.latest_release();
        let output = self.execute(User::Developer, line, WAIT_SECONDS_MAX);
        let names_cause = output.stderr.contains(cause) || output.stdout.contains(cause);
        if output.is_success() || !names_cause || self.latest_release() != earlier {
            return Err(Violation::NotRefused { cause });
        }
        judge_replicas(before, &mut Visitors::new(self.cluster, &self.project, self.stack))
    }

    pub fn diagnosis(&self) -> Diagnosis<'a> {
        Diagnosis {
            cluster: self.cluster,
            stack: &self.stack.name,
            has_undone_migration: self.has_undone_migration,
        }
    }

    /// Causes an incident, which the command of `why` has to end: clause 7.
    fn repair(&mut self, incident: Incident, model: &Model) -> Result<(), Violation> {
        let diagnosis = self.diagnosis();
        match incident {
            Incident::StoppedDatabase => {
                let service = format!("{}_{}", self.stack.name, model.version.database_name);
                self.run(User::Administrator, &format!("drover service scale {service}=0"))?;
                self.run(User::Administrator, &diagnosis.wait_for_command()?)
            }
            Incident::Spike => {
                thread::sleep(CALM_TIME);
                Visitors::new(self.cluster, &self.project, self.stack).during_spike(|| {
                    self.run(User::Administrator, &diagnosis.wait_for_command()?)?;
                    diagnosis.wait_until_healthy()
                })?;
                self.scale(model, Client::Drover, model.replicas)
            }
        }
    }

    /// Deploys a version with a defect, and rolls it back unless a hotfix follows: clauses 2 and 6.
    fn release_bad_version(
        &mut self,
        bad: &Model,
        defect: Defect,
        recovery: Recovery,
        fault: Option<Fault>,
    ) -> Result<(), Violation> {
        self.check_out(bad, true)?;
        if fault == Some(Fault::HotfixMeanwhile) {
            // This may be refused.
            let line = self.deploy_command(" --detach").replace(" --detach=false", "");
            self.execute(User::Developer, &line, WAIT_SECONDS_MAX);
            return Ok(());
        }
        let pauses = self.project.types_flags && recovery != Recovery::AutomaticRollback;
        let flags = if pauses { " --failure-action pause" } else { "" };
        let is_silent = defect.is_silent(&self.project);
        // No orchestrator can tell a migration that hangs from a long one.
        let gives_up = defect == Defect::MigrationHangs || (is_silent && !is_full_size());
        let seconds_max = match (gives_up, is_silent) {
            (true, _) => PATIENCE_SECONDS,
            (false, true) => TIMEOUT_SECONDS_MAX,
            (false, false) => WAIT_SECONDS_MAX,
        };
        let earlier = self.latest_release();
        let output = self.deploy_with_fault(bad, flags, seconds_max, fault)?;
        if output.is_success() {
            return Err(Violation::BadReleaseSucceeded);
        }
        let is_interrupted = output.code == Some(TIMED_OUT);
        let has_failed = !is_interrupted;
        if is_interrupted && !gives_up {
            return Err(Violation::CommandDidNotEnd);
        }
        let names_kept_image =
            [&output.stdout, &output.stderr].iter().any(|it| it.contains("keeps its new image"));
        if defect == Defect::ExitsAfterDatabaseUpgrade && !names_kept_image {
            return Err(Violation::KeptImageUnreported);
        }
        let is_refused = has_failed && self.latest_release() == earlier;
        if has_failed && !is_refused {
            // A service and the stack may have been rolled back since.
            let scalings = usize::from(matches!(fault, Some(Fault::ScalingMeanwhile(..))));
            self.check_history(3 + scalings, "failed")?;
            self.diagnosis().wait_for_problem()?;
        }
        if let Some(Fault::ScalingAfterFailure(client, count)) = fault {
            self.scale(bad, client, count)?;
        }
        if is_refused {
            return Ok(());
        }
        if defect == Defect::MigrationHangs && recovery != Recovery::Hotfix {
            self.run(User::Developer, &format!("drover stack cancel --stop-jobs {}", self.stack.name))?;
        }
        // Otherwise the team's script is `deploy || rollback`, which must not go back twice.
        let is_rolled_back = has_failed && recovery == Recovery::AutomaticRollback;
        if recovery != Recovery::Hotfix && !is_rolled_back {
            self.run(User::Developer, &self.rollback_command())?;
        }
        Ok(())
    }

    /// Lets a colleague deploy and wait, and causes a fault once the history has the release.
    fn deploy_with_fault(
        &mut self,
        model: &Model,
        flags: &str,
        seconds_max: u64,
        fault: Option<Fault>,
    ) -> Result<CommandOutput, Violation> {
        let (line, earlier) = (self.deploy_command(flags), self.latest_release());
        let mut colleague = Self { transcript: Vec::new(), ..self.clone() };
        let result = thread::scope(|scope| {
            let deployment = scope.spawn(|| colleague.execute(User::Developer, &line, seconds_max));
            while fault.is_some() && !deployment.is_finished() && self.latest_release() == earlier {
                thread::sleep(HISTORY_INTERVAL);
            }
            match fault {
                Some(Fault::KilledLeader) => self.cluster.kill_leader(),
                Some(Fault::ScalingMeanwhile(client, count)) => self.scale(model, client, count)?,
                Some(Fault::ScalingAfterFailure(..) | Fault::HotfixMeanwhile) | None => {}
            }
            Ok(deployment.join().unwrap())
        });
        self.transcript.append(&mut colleague.transcript);
        result
    }

    fn scale(&mut self, model: &Model, client: Client, count: usize) -> Result<(), Violation> {
        let (user, line) = self.scale_command(model, client, count);
        self.run(user, &line)
    }

    /// Edits the checkout and the stored variables, and pushes the image of new code.
    fn check_out(&mut self, model: &Model, has_new_code: bool) -> Result<(), Violation> {
        self.dir = checkout::write(self.cluster, self.stack, model);
        let value = model.version.variable;
        if model.project.variables == Variables::Cluster && self.stored_variable != Some(value) {
            self.run(
                User::Administrator,
                &format!("drover stack env set {} PASSWORD={value}", self.stack.name),
            )?;
            self.stored_variable = Some(value);
        }
        if has_new_code && !self.project.is_built {
            self.run(
                User::Administrator,
                &format!("drover build --push -t {} .", self.stack.image(&model.version)),
            )?;
        }
        Ok(())
    }

    /// Checks that one of the latest entries of the history has an outcome: clause 6.
    fn check_history(&self, entry_count: usize, outcome: &str) -> Result<(), Violation> {
        let outcomes = self.history("Outcome");
        if outcomes.iter().rev().take(entry_count).any(|entry| entry == outcome) {
            return Ok(());
        }
        Err(Violation::WrongHistory { outcomes: outcomes.join(", ") })
    }

    /// Returns the id of the latest release. The entries of other commands have none.
    fn latest_release(&self) -> Option<String> {
        self.history("ID").into_iter().rfind(|id| !id.is_empty())
    }

    /// Returns a column of the history, oldest first.
    fn history(&self, column: &str) -> Vec<String> {
        let command = format!("stack history --format '{{{{.{column}}}}}' {}", self.stack.name);
        self.cluster.administer(&command).success().lines().map(str::to_owned).collect()
    }

    fn commands(&self, step: Step, before: &Model, model: &Model) -> Vec<(User, String)> {
        use User::{Administrator, Developer};
        let stack = &self.stack.name;
        let flags = &self.deployment_flags(step, before, model);
        let mut commands = Vec::new();
        if step == Step::RemoveAndDeploy {
            commands.push((Developer, format!("drover stack rm --detach=false {stack}")));
        }
        commands.push(match step {
            Step::BadRelease(_, Recovery::AutomaticRollback | Recovery::Rollback, _)
            | Step::ChangeServer(ServerChange::Add | ServerChange::Retire)
            | Step::Outage(Outage::Drain | Outage::LateDisk, _)
            | Step::DeployDevelopmentValues
            | Step::Repair(_) => {
                return commands;
            }
            Step::BadRelease(Defect::MigrationHangs, Recovery::Hotfix, _) => {
                (Developer, self.deploy_command(" --stop-jobs"))
            }
            Step::DisturbedRelease(_) => (Developer, format!("drover stack wait {stack}")),
            Step::FirstDeployment
            | Step::Deploy(_)
            | Step::InterruptDeployment
            | Step::BadRelease(_, Recovery::Hotfix, _)
            | Step::RenameDatabaseWithoutPrune
            | Step::DeployFrom(..)
            | Step::DeployAfterMistake(..)
            | Step::RemoveAndDeploy => (Developer, self.deploy_command(flags)),
            Step::Scale(client, count) => self.scale_command(model, client, count),
            Step::RollBack => (Developer, self.rollback_command()),
            Step::BackUp
            | Step::ChangeServer(ServerChange::Lose)
            | Step::Outage(Outage::ForcedRemoval, _)
            | Step::LoseAllServers => (Developer, format!("drover backup run {stack}")),
            Step::Restore => (Administrator, format!("drover backup restore --at {} {stack}", self.backup)),
        });
        commands
    }

    /// Returns the flags that tell a deployment what no orchestrator can know, or what older scripts repeat.
    fn deployment_flags(&self, step: Step, before: &Model, model: &Model) -> String {
        let Project { types_flags, has_git, files, .. } = self.project;
        let is_new = matches!(step, Step::FirstDeployment | Step::RemoveAndDeploy);
        if is_new && files == Files::Production && !types_flags {
            return self.file_flags();
        }
        // Without Git, nothing shows that two directories are the same project.
        let is_other_project = !has_git && before.version.origin != model.checkout;
        let removes_service = step.edits().iter().any(|edit| edit.removes_service());
        if removes_service && (types_flags || is_other_project) {
            " --prune".to_owned()
        } else {
            String::new()
        }
    }

    fn file_flags(&self) -> String {
        let names = ["compose.yaml"].into_iter().chain(self.project.files.of_production());
        names.map(|name| format!(" -c {name}")).collect()
    }

    fn deploy_command(&self, flags: &str) -> String {
        if !self.project.types_flags {
            return format!("drover stack deploy{flags} {}", self.stack.name);
        }
        let build = if self.project.is_built { " --build" } else { "" };
        format!("drover stack deploy --detach=false{build}{flags}{} {}", self.file_flags(), self.stack.name)
    }

    fn scale_command(&self, model: &Model, client: Client, count: usize) -> (User, String) {
        let detach = if model.may_have_converted_files() { " --detach" } else { "" };
        let args = format!("service scale{detach} {}_{}={count}", self.stack.name, model.version.web_name);
        match client {
            Client::Drover => (User::Developer, format!("drover {args}")),
            Client::Docker => (User::Administrator, format!("docker {args}")),
        }
    }

    fn rollback_command(&self) -> String {
        format!("drover stack rollback {}", self.stack.name)
    }

    fn run(&mut self, user: User, line: &str) -> Result<(), Violation> {
        require_success(&self.execute(user, line, WAIT_SECONDS_MAX))
    }

    /// Runs a command, and presses Ctrl-C after a time.
    fn execute(&mut self, user: User, line: &str, seconds_max: u64) -> CommandOutput {
        let (program, args) = line.split_once(' ').unwrap();
        let mut command = self.environment(user);
        command.args(["timeout", "--verbose", "--signal=INT", "--kill-after=5", &seconds_max.to_string()]);
        command.arg(if program == "drover" { drover().canonicalize().unwrap() } else { program.into() });
        let started = Instant::now();
        let output = CommandOutput::run(command.args(args.split(' ')));
        let (status, seconds) = (output.code.unwrap_or(-1), started.elapsed().as_secs());
        self.transcript.push(format!("  $ {line}    # status {status} after {seconds} s"));
        if [&output.stdout, &output.stderr].iter().any(|text| text.contains("predates the migration")) {
            self.has_undone_migration = true;
        } else if output.is_success() && args.contains("stack deploy") {
            self.has_undone_migration = false;
        }
        if !output.is_success() {
            let printed = format!("{}\n{}", last_lines(&output.stdout), last_lines(&output.stderr));
            self.transcript.extend(printed.trim().lines().map(|line| format!("    {line}")));
        }
        output
    }

    /// Returns an `env` that runs its further arguments in the checkout, connected to the lab and to no other cluster.
    fn environment(&self, user: User) -> Command {
        let lab = &self.cluster.lab;
        let mut env =
            if self.dir.is_on_server { lab.command_on(MANAGER, &["env"]) } else { Command::new("env") };
        env.args(["--ignore-environment", "--chdir"]).arg(&self.dir.path);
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

/// Returns the files that Git does not track and that give the web service a value, each with that value.
fn untracked_values(model: &Model) -> Vec<(&'static str, u32)> {
    if !model.project.has_git {
        return Vec::new();
    }
    let mut values = vec![(checkout::SECRET_FILE, model.version.secret)];
    if model.project.variables == Variables::EnvFile {
        values.push((checkout::ENV_FILE, model.version.variable));
    }
    values
}

/// Returns the first command that a refusal offers for replacing a file of a volume.
fn overwrite_command(output: &CommandOutput) -> Option<String> {
    let printed = format!("{}\n{}", output.stdout, output.stderr);
    let (_, rest) = printed.split_once("overwrite it with `")?;
    rest.split_once('`').map(|(command, _)| command.to_owned())
}

/// Returns the id that `backup run` has printed. Earlier releases print none, and are given the time.
fn backup_selector(output: &str) -> String {
    match output.lines().find_map(|line| line.strip_prefix("Saved run ")) {
        Some(id) => id.to_owned(),
        None => CommandOutput::run(Command::new("date").args(["-u", "+%FT%T.%NZ"])).success(),
    }
}

pub fn require_success(output: &CommandOutput) -> Result<(), Violation> {
    if output.is_success() {
        Ok(())
    } else {
        Err(Violation::CommandFailed { stderr: last_lines(&output.stderr) })
    }
}

fn last_lines(text: &str) -> String {
    let lines = Vec::from_iter(text.lines());
    lines[lines.len().saturating_sub(6)..].join("\n")
}
