//! The demo's cluster, driven through the `drover` binary.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::wait_for;
use crate::program;

/// A lab, and the cluster of its hosts.
pub struct Cluster {
    drover: PathBuf,
    name: String,
    /// Addresses by host name.
    pub hosts: BTreeMap<String, Ipv4Addr>,
    /// Set if the hosts reach the networks of this machine.
    pub has_egress: bool,
}

/// A running task whose desired state is `running`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replica {
    pub task: String,
    pub node: String,
}

impl Cluster {
    /// Returns a handle on a lab that does not exist yet.
    pub fn new(drover: PathBuf, name: String) -> Self {
        Self { drover, name, hosts: BTreeMap::new(), has_egress: false }
    }

    pub fn drover(&self) -> &Path {
        &self.drover
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a command on the lab, such as `lab ps`.
    pub fn lab_command(&self, verb: &str) -> Command {
        let mut command = Command::new(&self.drover);
        command.args(["lab", verb, "--name", &self.name]);
        command
    }

    /// Returns a `drover` command that runs on a host.
    pub fn command_on(&self, host: &str, args: &[&str]) -> Command {
        let mut command = self.lab_command("exec");
        command.args([host, "--"]).arg(&self.drover).args(args);
        command
    }

    /// Runs a `drover` command on a host, and prints the command and its output.
    pub fn run_on(&self, host: &str, args: &[&str]) -> Result<()> {
        println!("{host}$ drover {}", args.join(" "));
        program::run(&mut self.command_on(host, args))
    }

    /// Runs a command like [`Self::run_on`], and returns the time until `count` replicas ran. The command itself
    /// takes some seconds longer, because it checks that the service is stable.
    pub fn run_until_replicas(
        &self,
        host: &str,
        args: &[&str],
        service: &str,
        count: usize,
    ) -> Result<Duration> {
        println!("{host}$ drover {}", args.join(" "));
        let mut command = self.command_on(host, args);
        let mut child =
            command.spawn().with_context(|| format!("start {}", program::format_command(&command)))?;
        let waited = self.wait_for_replicas(host, service, count, |_| true);
        let status =
            child.wait().with_context(|| format!("wait for {}", program::format_command(&command)))?;
        if !status.success() {
            bail!("{} failed: {status}", program::format_command(&command));
        }
        Ok(waited?.1)
    }

    /// Reads the names and addresses of the hosts from `lab ps`.
    pub fn find_hosts(&mut self) -> Result<()> {
        let text = program::output(&mut self.lab_command("ps"))?;
        let host = |line: &str| {
            let mut columns = line.split_whitespace();
            Some((columns.next()?.to_owned(), columns.next()?.parse().ok()?))
        };
        self.hosts = text.lines().filter_map(host).collect();
        if self.hosts.is_empty() {
            bail!("`drover lab ps` lists no host:\n{text}");
        }
        Ok(())
    }

    /// Returns the addresses of all hosts except `excluded`.
    pub fn addresses_except(&self, excluded: &str) -> Vec<Ipv4Addr> {
        self.hosts.keys().filter(|host| *host != excluded).map(|host| self.hosts[host]).collect()
    }

    /// Returns the manager status of each manager by name, as `node ls` on `host` prints it.
    pub fn managers(&self, host: &str) -> Result<BTreeMap<String, String>> {
        let format = "{{.Hostname}} {{.Status}} {{.ManagerStatus}}";
        let text = program::output(&mut self.command_on(host, &["node", "ls", "--format", format]))?;
        let manager = |line: &str| {
            let columns: Vec<&str> = line.split_whitespace().collect();
            let [name, _status, manager] = columns[..] else { return None };
            Some((name.to_owned(), manager.to_owned()))
        };
        Ok(text.lines().filter_map(manager).collect())
    }

    /// Returns the number of ready nodes, according to `host`.
    pub fn ready_nodes(&self, host: &str) -> Result<usize> {
        let text = program::output(&mut self.command_on(host, &["node", "ls", "--format", "{{.Status}}"]))?;
        Ok(text.lines().filter(|status| status.trim() == "Ready").count())
    }

    /// Returns the running tasks of a service, according to `host`.
    pub fn running_replicas(&self, host: &str, service: &str) -> Result<BTreeSet<Replica>> {
        let format = "{{.ID}} {{.Node}} {{.CurrentState}}";
        let filter = "desired-state=running";
        let args = ["service", "ps", service, "--no-trunc", "--filter", filter, "--format", format];
        let text = program::output(&mut self.command_on(host, &args))?;
        let replica = |line: &str| {
            let mut columns = line.split_whitespace();
            let (task, node, state) = (columns.next()?, columns.next()?, columns.next()?);
            (state == "Running").then(|| Replica { task: task.to_owned(), node: node.to_owned() })
        };
        Ok(text.lines().filter_map(replica).collect())
    }

    /// Waits until `count` tasks of a service run and satisfy a predicate.
    pub fn wait_for_replicas(
        &self,
        host: &str,
        service: &str,
        count: usize,
        predicate: impl Fn(&BTreeSet<Replica>) -> bool,
    ) -> Result<(BTreeSet<Replica>, Duration)> {
        wait_for(&format!("{count}/{count} replicas of {service}"), Duration::from_secs(60), || {
            let replicas = self.running_replicas(host, service)?;
            Ok((replicas.len() == count && predicate(&replicas)).then_some(replicas))
        })
    }

    /// Returns the process ids of the replicas on all hosts. They change when a container is restarted.
    pub fn replica_pids(&self) -> Result<BTreeSet<u32>> {
        let mut found = BTreeSet::new();
        let cgroup_prefix = format!("drover-{}-", self.name);
        for entry in std::fs::read_dir("/proc").context("list /proc")?.flatten() {
            let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
            let read = |file: &str| std::fs::read_to_string(entry.path().join(file)).unwrap_or_default();
            if read("cmdline").starts_with("/drover\0whoami") && read("cgroup").contains(&cgroup_prefix) {
                found.insert(pid);
            }
        }
        Ok(found)
    }
}
