//! The hosts of a lab, with their addresses and paths.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::delay::Delay;
use crate::spec::Role;

/// The name of the directory of all hosts, in the lab's directory.
pub(crate) const HOSTS_DIR: &str = "hosts";

/// A host of a lab.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LabHost {
    /// The name, which is also the hostname: m1, w1 and so on.
    pub name: String,
    pub role: Role,
    pub address: Ipv4Addr,
    /// The default gateway and name server, in a lab with egress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<Ipv4Addr>,
    pub folder: PathBuf,
    /// The cgroup of all processes of the host, relative to the root of each hierarchy.
    pub cgroup: String,
    /// The directories of the machine in whose place the host has its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub private_dirs: Vec<PathBuf>,
}

impl LabHost {
    /// Returns the path of the Unix socket that the daemon should listen on.
    pub fn socket(&self) -> PathBuf {
        self.folder.join("drover.sock")
    }

    /// Returns the daemon's data directory, which survives when the host is killed.
    pub fn data_dir(&self) -> PathBuf {
        self.folder.join("data")
    }

    /// Returns the private directory that contains a canonical path.
    pub fn private_dir_of(&self, path: &Path) -> Option<&Path> {
        self.private_dirs.iter().map(PathBuf::as_path).find(|dir| path.starts_with(dir))
    }

    /// Returns where the machine stores a path of a private directory.
    pub(crate) fn backing_path(&self, path: &Path) -> PathBuf {
        self.folder.join("private").join(path.strip_prefix("/").unwrap_or(path))
    }

    /// Returns the path of the daemon's binary.
    pub fn binary(&self) -> PathBuf {
        self.folder.join("bin/drover")
    }

    /// Returns the path of the daemon's configuration file.
    pub fn config_file(&self) -> PathBuf {
        self.folder.join("daemon.json")
    }

    /// Returns the path of the file with the daemon's stdout and stderr.
    pub fn log_file(&self) -> PathBuf {
        self.folder.join("daemon.log")
    }

    /// Returns the path of the file with the daemon's process id and start time.
    pub(crate) fn pid_file(&self) -> PathBuf {
        self.folder.join("daemon.pid")
    }

    /// Returns the cgroup parent for the host's containers.
    pub fn cgroup_parent(&self) -> &str {
        &self.cgroup
    }

    /// Returns the value of `DROVER_HOST` and `DOCKER_HOST` for clients on the host.
    pub fn endpoint(&self) -> String {
        format!("unix://{}", self.socket().display())
    }
}

/// The state of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum HostState {
    Running,
    /// The host is up, but its daemon does not run.
    #[strum(serialize = "no daemon")]
    NoDaemon,
    /// All processes are frozen.
    Paused,
    /// The host was killed.
    Down,
}

impl HostState {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// A host with its current state.
#[derive(Debug, Clone)]
pub struct HostStatus {
    pub host: LabHost,
    pub state: HostState,
    /// The process id of the daemon, if it runs.
    pub pid: Option<i32>,
    /// The hosts that do not receive traffic of this one, because of a partition.
    pub unreachable_hosts: Vec<String>,
    /// The delays of its traffic, by receiver.
    pub delays: BTreeMap<String, Delay>,
}

/// Returns the directory of a host.
pub(crate) fn host_dir(lab: &Path, host: &str) -> PathBuf {
    lab.join(HOSTS_DIR).join(host)
}
