//! The status of containers.

use std::collections::BTreeMap;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

/// The exit status of a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exit {
    /// The exit code; 128 + n after signal n, 126 or 127 if the program could not be executed.
    pub code: i32,
    /// `true` if the OOM killer has killed a process of the container.
    pub oom_killed: bool,
    pub finished_at: SystemTime,
    /// The cause, if the exit code alone does not explain it.
    pub error: Option<String>,
    /// Absent if it is unknown, as with a shim below format version 5.
    #[serde(default)]
    pub initiator: Option<ExitInitiator>,
}

/// What has ended a container. Its exit code does not tell, since many programs exit with 0 on their stop signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExitInitiator {
    Program,
    /// The daemon has sent it the stop signal, SIGINT, SIGTERM or SIGKILL, which has reached its program.
    Daemon,
    /// The host was shut down, or has lost its power.
    Host,
}

/// The start of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Started {
    /// The PID of the init process in the host's PID namespace.
    pub pid: i32,
    /// The time at which the program was executed.
    pub at: SystemTime,
}

/// The phase in the life cycle of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Created, and not started.
    Created,
    Running(Started),
    /// Suspended by the cgroup freezer.
    Paused(Started),
    Exited(Exit),
}

/// An entry in the list of containers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub id: String,
    pub labels: BTreeMap<String, String>,
    pub phase: Phase,
}
