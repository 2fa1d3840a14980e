//! The steps in which a server with data is away. Its replicas may wait, but none may serve without its data.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use super::cluster::{Cluster, MANAGER};
use super::diagnosis::Diagnosis;
use super::model::Model;
use super::project::{Stack, Storage};
use super::servers::Administrator;
use super::step::Outage;
use super::violation::Violation;
use super::visitors::{Store, Visitors};
use crate::support::CommandOutput;

/// The time for which the data stays away. It suffices for the restart of a replica, on any server.
const OUTAGE_TIME: Duration = Duration::from_secs(15);
/// The time within which the data has to be served again, including the wait for the commands of `why`.
const RECOVERY_MAX: Duration = Duration::from_secs(180);
const INTERVAL: Duration = Duration::from_secs(1);

pub struct OutageRun<'a> {
    administrator: Administrator<'a>,
    cluster: &'a Cluster,
    stack: &'a Stack,
    /// The state before the outage.
    model: &'a Model,
    visitors: Visitors,
}

impl<'a> OutageRun<'a> {
    pub fn new(administrator: Administrator<'a>, stack: &'a Stack, model: &'a Model) -> Self {
        let cluster = administrator.cluster;
        Self { administrator, cluster, stack, model, visitors: Visitors::new(cluster, &model.project, stack) }
    }

    /// Causes an outage of the server of a store, and ends it: clauses 3 and 7.
    pub fn perform(mut self, outage: Outage, store: Store) -> Result<(), Violation> {
        let host = self.server_of(store)?;
        let address = self.cluster.lab.address(&host);
        self.cluster.dns_records.remove(address);
        match outage {
            Outage::Drain => self.drain(&host)?,
            Outage::LateDisk => self.reboot_with_late_disk(&host)?,
            Outage::ForcedRemoval => return self.remove(&host),
        }
        self.wait_for_data(|_| Ok(()))?;
        self.visitors.wait_for_page(address)?;
        self.cluster.dns_records.insert(address);
        Ok(())
    }

    fn drain(&mut self, host: &str) -> Result<(), Violation> {
        self.run(&format!("node drain --balancer-delay 0s {host}"))?;
        self.watch_data()?;
        self.run(&format!("node update --availability active {host}")).map(drop)
    }

    /// Renames directories instead of mounting one, since a mount would not survive a later reboot.
    fn reboot_with_late_disk(&mut self, host: &str) -> Result<(), Violation> {
        let mount_point = self.cluster.outer_path(host, &self.stack.data_dir);
        let (disk, hidden) = (mount_point.with_extension("disk"), mount_point.with_extension("hidden"));
        self.note(format!("{host} reboots, and its data directories are empty"));
        self.cluster.power_off(&[host]);
        fs::rename(&mount_point, &disk).unwrap();
        self.cluster.create_data_directories(host, self.stack);
        self.cluster.lab.run_lab("start", &[host]).success();

        self.watch_data()?;
        self.diagnosis().wait_for_problem()?;

        // As with a mount, a replica that has started meanwhile keeps the hidden directory.
        self.note(format!("{host} mounts its data disk"));
        fs::rename(&mount_point, hidden).unwrap();
        fs::rename(disk, &mount_point).unwrap();
        Ok(())
    }

    fn remove(&mut self, host: &str) -> Result<(), Violation> {
        let has_unsaved_uploads =
            self.model.project.uploads == Some(Storage::HostPath) && self.server_of(Store::Uploads)? == host;
        self.note(format!("{host} is lost"));
        self.cluster.power_off(&[host]);
        self.run(&format!("node rm --force {host}"))?;

        self.watch_data()?;
        self.diagnosis().wait_for_problem()?;

        if has_unsaved_uploads {
            self.copy_uploads(host)?;
        }
        let mut executed = BTreeSet::new();
        self.wait_for_data(|outage| {
            let mut commands = outage.diagnosis().restore_commands().into_iter();
            match commands.find(|command| executed.insert(command.clone())) {
                Some(command) => outage.run(&command).map(drop),
                None => Ok(()),
            }
        })
    }

    /// Brings the team's own copy of the uploads to another server, as the manual says.
    fn copy_uploads(&mut self, lost_host: &str) -> Result<(), Violation> {
        let (cluster, path) = (self.cluster, self.stack.host_path("uploads"));
        let target = cluster.workers()[0];
        let [from, to] = [lost_host, target].map(|host| cluster.outer_path(host, Path::new(&path)));
        self.note(format!("the team copies its uploads to {target}"));
        CommandOutput::run(Command::new("cp").args(["--archive", "--no-target-directory"]).args([from, to]))
            .success();
        self.run(&format!("volume bind {path} {target} --force")).map(drop)
    }

    fn watch_data(&mut self) -> Result<(), Violation> {
        let started = Instant::now();
        while started.elapsed() < OUTAGE_TIME {
            self.judge_stores()?;
            thread::sleep(INTERVAL);
        }
        Ok(())
    }

    /// Repeats an action until all stores answer.
    fn wait_for_data(
        &mut self,
        mut action: impl FnMut(&mut Self) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        let started = Instant::now();
        while let Some(error) = self.judge_stores()? {
            if started.elapsed() > RECOVERY_MAX {
                let why = self.diagnosis().output().stdout;
                return Err(Violation::NotServed(format!("{error}\n`why` prints:\n{why}")));
            }
            action(self)?;
            thread::sleep(INTERVAL);
        }
        Ok(())
    }

    /// Fails if a store answers without its data. Returns the error of one that does not answer.
    fn judge_stores(&mut self) -> Result<Option<String>, Violation> {
        let mut last_error = None;
        for store in [Store::Rows, Store::Uploads] {
            match self.visitors.read_store(store) {
                Ok(state) => self.model.lost_data(&state, store.name(), store).map_or(Ok(()), Err)?,
                Err(error) => last_error = Some(error),
            }
        }
        Ok(last_error)
    }

    fn server_of(&mut self, store: Store) -> Result<String, Violation> {
        let version = self.model.version;
        let service = if store == Store::Rows { version.database_name } else { version.web_name };
        let list = "service ps --filter desired-state=running --format {{.Node}}";
        let nodes = self.run(&format!("{list} {}_{service}", self.stack.name))?;
        Ok(nodes.lines().next().expect("the service has served").to_owned())
    }

    fn diagnosis(&self) -> Diagnosis<'a> {
        Diagnosis { cluster: self.cluster, stack: &self.stack.name, has_undone_migration: false }
    }

    fn run(&mut self, args: &str) -> Result<String, Violation> {
        self.administrator.run(MANAGER, args)
    }

    fn note(&mut self, event: String) {
        self.administrator.transcript.push(format!("  # {event}"));
    }
}
