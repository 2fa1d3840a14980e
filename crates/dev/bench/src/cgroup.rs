//! One cgroup per side, which counts the CPU time and contains all processes of that side.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

const MOUNT: &str = "/sys/fs/cgroup";
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The cgroup of one side. Its child `daemon` holds the daemons, `containers` the containers.
#[derive(Debug, Clone)]
pub struct Cgroup {
    name: String,
}

impl Cgroup {
    /// Returns a handle on a cgroup, without creating it.
    pub fn new(name: String) -> Self {
        Self { name }
    }

    /// Creates the cgroup, and returns the `cgroup.procs` file through which the daemon joins it.
    pub fn create(&self) -> Result<PathBuf> {
        let daemon = self.cpu_accounting_dir().join("daemon");
        fs::create_dir_all(&daemon).with_context(|| format!("create cgroup {}", daemon.display()))?;
        Ok(daemon.join("cgroup.procs"))
    }

    /// Returns the cgroup parent for containers, relative to the root of each hierarchy.
    pub fn containers(&self) -> String {
        format!("{}/containers", self.name)
    }

    /// Returns the CPU time that all processes of the cgroup have used, ended ones included.
    pub fn cpu_time(&self) -> Result<Duration> {
        let dir = self.cpu_accounting_dir();
        if let Ok(text) = fs::read_to_string(dir.join("cpuacct.usage")) {
            return Ok(Duration::from_nanos(text.trim().parse().context("read cpuacct.usage")?));
        }
        let path = dir.join("cpu.stat");
        let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        let usage = text.lines().find_map(|line| line.strip_prefix("usage_usec "));
        Ok(Duration::from_micros(usage.context("cpu.stat has no usage_usec")?.parse()?))
    }

    /// Returns the processes in the cgroup and its descendants.
    pub fn processes(&self) -> Vec<u32> {
        let mut pids = Vec::new();
        for dir in self.directories().iter().flat_map(|dir| descendants(dir)) {
            let text = fs::read_to_string(dir.join("cgroup.procs")).unwrap_or_default();
            pids.extend(text.lines().filter_map(|pid| pid.parse::<u32>().ok()));
        }
        pids.sort_unstable();
        pids.dedup();
        pids
    }

    /// Kills all processes of the cgroup, and removes it from every hierarchy.
    pub fn kill_and_remove(&self) -> Result<()> {
        let started = Instant::now();
        loop {
            let pids = self.processes();
            if pids.is_empty() {
                break;
            }
            if started.elapsed() > TIMEOUT {
                bail!("processes {pids:?} of cgroup {} do not exit", self.name);
            }
            // `kill` fails for a process that has ended meanwhile, which does no harm.
            let _status = Command::new("kill").arg("-KILL").args(pids.iter().map(u32::to_string)).output();
            thread::sleep(POLL_INTERVAL);
        }
        for dir in self.directories().iter().flat_map(|dir| descendants(dir)) {
            // Removing a cgroup fails with EBUSY for a short time after its last process has ended.
            while fs::remove_dir(&dir).is_err() && dir.exists() {
                if started.elapsed() > TIMEOUT {
                    bail!("cgroup {} cannot be removed", dir.display());
                }
                thread::sleep(POLL_INTERVAL);
            }
        }
        Ok(())
    }

    /// Returns the directory whose CPU time is read: in the `cpuacct` controller of version 1, or in the unified
    /// hierarchy.
    fn cpu_accounting_dir(&self) -> PathBuf {
        let v1 = Path::new(MOUNT).join("cpuacct");
        let root = if v1.is_dir() { v1 } else { PathBuf::from(MOUNT) };
        root.join(&self.name)
    }

    /// Returns the directories of the cgroup in all hierarchies.
    pub fn directories(&self) -> Vec<PathBuf> {
        let roots = fs::read_dir(MOUNT).into_iter().flatten().flatten().map(|entry| entry.path());
        let dirs = roots.chain([PathBuf::from(MOUNT)]).map(|root| root.join(&self.name));
        dirs.filter(|dir| dir.is_dir()).collect()
    }
}

/// Returns a directory and all its descendants, children before their parents.
fn descendants(dir: &Path) -> Vec<PathBuf> {
    let mut dirs = Vec::new();
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    for entry in entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
        dirs.extend(descendants(&entry.path()));
    }
    dirs.push(dir.to_owned());
    dirs
}
