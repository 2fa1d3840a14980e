//! Errors of operations on a lab.

use std::io;
use std::path::{Path, PathBuf};

use format::error_chain;
use nix::errno::Errno;

/// The result of an operation on a lab.
pub type Result<T> = std::result::Result<T, Error>;

/// The error of an operation on a lab.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Creating namespaces requires root.
    #[error("a lab needs root: it creates namespaces, links and cgroups")]
    NotRoot,
    /// The specification is invalid.
    #[error("{0}")]
    Spec(String),
    #[error("lab {name} exists in {folder}: take it down first, or choose another name")]
    Exists { name: String, folder: PathBuf },
    /// No lab exists in this directory.
    #[error("there is no lab in {0}")]
    NotFound(PathBuf),
    /// The state file cannot be parsed.
    #[error("read {path}: {reason}; take the lab down to remove what is left of it")]
    State { path: PathBuf, reason: String },
    #[error("lab {lab} has no host {host}: it has {hosts}")]
    NoHost {
        lab: String,
        /// The requested name.
        host: String,
        hosts: String,
    },
    #[error("host {0} is down: start it first")]
    HostDown(String),
    #[error("a lab cannot be controlled from a host of a lab: run this command outside of `lab exec`")]
    InsideHost,
    #[error("host {0} is paused: resume it first")]
    HostPaused(String),
    #[error("the daemon of host {host} already runs as process {pid}")]
    DaemonRunning { host: String, pid: i32 },
    #[error("the daemon of host {0} does not run")]
    DaemonNotRunning(String),
    /// The host cannot be started again, because it has never had a daemon.
    #[error("host {0} has never had a daemon: spawn one first")]
    NoCommand(String),
    /// Without a unified hierarchy, the processes of a host cannot be tracked.
    #[error("no cgroup2 hierarchy is mounted: mount one with `mount -t cgroup2 none /sys/fs/cgroup/unified`")]
    NoCgroup2,
    /// A cgroup of the host's name exists, whose processes would be mistaken for the host's.
    #[error(
        "cgroup {folder} exists: a lab of this name exists in another directory or was not taken down; choose another name"
    )]
    CgroupExists { folder: PathBuf },
    /// All subnets are in use.
    #[error("no free subnet in 10.99.0.0/16 for the lab: take another lab down")]
    NoSubnet,
    #[error("{action} {path}")]
    File {
        /// The failed operation, such as `read`.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("{action}")]
    System {
        /// The failed operation with its object.
        action: String,
        source: Errno,
    },
    #[error("start {program} on host {host}")]
    Start { program: String, host: String, source: io::Error },
    #[error("start the relay for egress")]
    Relay(#[source] io::Error),
    #[error("start the forwarder of delayed traffic")]
    Forwarder(#[source] io::Error),
    #[error("open a netlink socket")]
    NetlinkSocket(#[source] io::Error),
    #[error(transparent)]
    Netlink(#[from] netlink::Error),
    /// A condition was not met in time.
    #[error("waited {seconds} s for {what}")]
    Timeout { what: String, seconds: u64 },
    /// Parts of the lab could not be removed.
    #[error("the lab was not removed completely: {}", .0.iter().map(|error| error_chain(error)).collect::<Vec<_>>().join("; "))]
    RemovalIncomplete(Vec<Error>),
}

impl Error {
    /// Returns a function that adds the operation and the path to an I/O error.
    pub(crate) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::File { action, path, source }
    }

    /// Returns a function that adds the operation to an errno.
    pub(crate) fn system(action: impl Into<String>) -> impl FnOnce(Errno) -> Self {
        let action = action.into();
        move |source| Self::System { action, source }
    }
}
