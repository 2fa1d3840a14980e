//! Observations of tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// What the statuses of a node's tasks do not say. Keys are the ids of tasks.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TasksReport {
    /// The latest failed task of each service.
    pub failures: BTreeMap<String, LastOutput>,
    /// The running tasks that do not listen on a target port, or not on the ports in their status.
    pub sockets: BTreeMap<String, Sockets>,
    /// The started tasks that have a symptom.
    pub symptoms: BTreeMap<String, Symptoms>,
}

/// The faults of a container that has not exited.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Symptoms {
    pub is_paused: bool,
    /// The number of its processes that the OOM killer has killed; 0 unless the last kill is recent.
    pub oom_kills: u64,
    /// The last result of a health check that keeps failing, and has retries left.
    pub failed_check: Option<FailedCheck>,
}

/// What a task has written before its end.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LastOutput {
    pub log: Vec<String>,
    pub failed_check: Option<FailedCheck>,
}

/// A failed execution of a health check.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FailedCheck {
    /// Absent after a timeout, or if the check could not be executed.
    pub exit_code: Option<u32>,
    pub output: Vec<String>,
}

/// The listening TCP sockets of a task.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Sockets {
    /// The ports that accept connections from other containers.
    pub open: BTreeSet<u16>,
    /// The sockets that do not: those on a loopback address, and those for IPv6 only.
    pub unreachable: BTreeSet<SocketAddr>,
    /// A port of these sockets that the image exposes, if no port is open.
    pub unreachable_exposed_port: Option<u16>,
    /// Set if connections wait until the program accepts them, as when all its workers are busy.
    pub has_accept_queue: bool,
}
