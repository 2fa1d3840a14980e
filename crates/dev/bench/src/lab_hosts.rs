//! The hosts of a benchmark: a lab that is taken down when it is dropped.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use xtask::demo::cluster::Cluster;
use xtask::program;

/// The hosts of a lab.
pub struct LabHosts {
    pub cluster: Cluster,
}

impl Drop for LabHosts {
    fn drop(&mut self) {
        if let Err(error) = program::output(&mut self.cluster.lab_command("down")) {
            eprintln!("error: {error:#}");
            return;
        }
        // What a benchmark has put beside the hosts is left.
        match fs::remove_dir_all(self.directory()) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                eprintln!("error: remove {}: {error}", self.directory().display());
            }
            Ok(()) | Err(_) => {}
        }
    }
}

impl LabHosts {
    /// Starts a lab, instead of one that an interrupted benchmark has left. `flags` are those of `lab up`.
    pub fn up(drover: PathBuf, name: &str, flags: &[&str]) -> Result<Self> {
        let mut cluster = Cluster::new(drover, name.to_owned());
        if program::output(&mut cluster.lab_command("ps")).is_ok() {
            program::output(&mut cluster.lab_command("down"))?;
        }
        program::output(cluster.lab_command("up").args(["--log-level", "warn"]).args(flags))?;
        cluster.find_hosts()?;
        Ok(Self { cluster })
    }

    /// Returns the directory of the lab, which is removed with it.
    pub fn directory(&self) -> PathBuf {
        Path::new("/var/lib/drover-lab").join(self.cluster.name())
    }

    /// Returns the path of a file in the directory of a host.
    pub fn host_file(&self, host: &str, name: &str) -> PathBuf {
        self.directory().join("hosts").join(host).join(name)
    }

    pub fn daemon_pid(&self, host: &str) -> Result<u32> {
        let path = self.host_file(host, "daemon.pid");
        let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        let pid = text.split(' ').next().and_then(|pid| pid.parse().ok());
        pid.with_context(|| format!("{} has no process id", path.display()))
    }

    /// Runs a `drover` command on a host, and returns its output.
    pub fn run_on(&self, host: &str, args: &[&str]) -> Result<String> {
        program::output(&mut self.cluster.command_on(host, args))
    }

    /// Runs a line of shell on a host, and returns its output.
    pub fn sh(&self, host: &str, line: &str) -> Result<String> {
        program::output(self.cluster.lab_command("exec").args([host, "--", "sh", "-c", line]))
    }

    pub fn address(&self, host: &str) -> Result<String> {
        let address = self.cluster.hosts.get(host).with_context(|| format!("the lab has no host {host}"))?;
        Ok(address.to_string())
    }

    pub fn workers(&self) -> impl Iterator<Item = &str> {
        self.cluster.hosts.keys().map(String::as_str).filter(|host| host.starts_with('w'))
    }

    /// Limits the rate at which a host sends, in Mbit/s.
    pub fn limit_link(&self, host: &str, megabits: u32) -> Result<()> {
        let rate = format!("rate {megabits}mbit burst 1mb latency 50ms");
        self.sh(host, &format!("tc qdisc add dev {} root tbf {rate}", self.link(host)?)).map(drop)
    }

    /// Turns segmentation offload on again after `lab delay`, without which the copying between hosts takes several times
    /// the CPU time. Delayed paths then carry no VXLAN. The packets fit the buffer of the lab's forwarder.
    pub fn enable_segmentation_offload(&self) -> Result<()> {
        for host in self.cluster.hosts.keys() {
            self.sh(host, &format!("ip link set dev {} gso_max_segs 40", self.link(host)?))?;
        }
        Ok(())
    }

    /// Returns a word of shell that expands to the interface of a host.
    fn link(&self, host: &str) -> Result<String> {
        Ok(format!("$(ip -o -4 address show to {} | cut -d ' ' -f 2)", self.address(host)?))
    }
}
