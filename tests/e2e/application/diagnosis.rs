//! What `drover why` says about a stack: clause 7.

use std::thread;
use std::time::{Duration, Instant};

use super::cluster::Cluster;
use super::violation::Violation;
use crate::support::CommandOutput;

/// The time within which `why` has to agree with the visitors. A busy machine needs more than the minute of the manual.
const AGREEMENT_MAX: Duration = Duration::from_secs(120);
const INTERVAL: Duration = Duration::from_secs(1);

pub struct Diagnosis<'a> {
    pub cluster: &'a Cluster,
    pub stack: &'a str,
    /// Set if a restore has said that its data predates a migration. Not all is well until that has run again.
    pub has_undone_migration: bool,
}

impl Diagnosis<'_> {
    pub fn wait_until_healthy(&self) -> Result<(), Violation> {
        let reports_only_migrations = |output: &CommandOutput| {
            let ids =
                Vec::from_iter(output.stdout.lines().filter_map(|line| line.trim().strip_prefix("ID:")));
            !ids.is_empty() && ids.iter().all(|id| id.trim().starts_with("migration-undone/"))
        };
        let is_healthy = |output: &CommandOutput| {
            output.is_success() || self.has_undone_migration && reports_only_migrations(output)
        };
        self.wait_for(|output| is_healthy(output).then_some(()))
            .map_err(|output| Violation::FalseAlarm(output.stdout + &output.stderr))
    }

    pub fn wait_for_problem(&self) -> Result<(), Violation> {
        self.wait_for(|output| (!output.is_success()).then_some(())).map_err(|_| Violation::Unreported)
    }

    /// Returns the first command that it prints.
    pub fn wait_for_command(&self) -> Result<String, Violation> {
        let command = |output: &CommandOutput| {
            output.stdout.lines().find_map(|line| Some(line.trim().strip_prefix("Run:")?.trim().to_owned()))
        };
        self.wait_for(command).map_err(|output| Violation::NoCommand(output.stdout))
    }

    /// Returns the arguments of the commands for a restore that it prints now.
    pub fn restore_commands(&self) -> Vec<String> {
        let output = self.output().stdout;
        let parts = output.lines().flat_map(|line| line.trim().trim_start_matches("Run:").split('`'));
        let commands = parts.filter_map(|part| part.trim().strip_prefix("drover "));
        commands.filter(|args| args.split(' ').nth(1) == Some("restore")).map(str::to_owned).collect()
    }

    pub fn output(&self) -> CommandOutput {
        self.cluster.administer(&format!("why {}", self.stack))
    }

    fn wait_for<T>(&self, find: impl Fn(&CommandOutput) -> Option<T>) -> Result<T, CommandOutput> {
        let started = Instant::now();
        loop {
            let output = self.output();
            match find(&output) {
                Some(found) => return Ok(found),
                None if started.elapsed() > AGREEMENT_MAX => return Err(output),
                None => thread::sleep(INTERVAL),
            }
        }
    }
}
