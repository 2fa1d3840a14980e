//! Observations of the resources and connections of containers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;

use serde::{Deserialize, Serialize};

/// The faults that a node finds by sampling its containers.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ContainersReport {
    /// By the ids of tasks that run, or have just failed.
    pub faults: BTreeMap<String, Faults>,
    /// By the names of standalone containers.
    pub crash_loops: BTreeMap<String, CrashLoop>,
}

/// The faults of one task.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Faults {
    pub is_at_cpu_limit: bool,
    /// The limit for which the kernel has refused a process or thread.
    pub reached_pids_limit: Option<u64>,
    pub full_mounts: Vec<FullMount>,
    /// The addresses on its networks that keep refusing its TCP connections.
    pub refused_by: BTreeSet<SocketAddrV4>,
}

/// A writable mount whose file system is full, and is not that of the data root.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FullMount {
    pub target: String,
    /// Absent for a bind mount.
    pub volume: Option<String>,
    /// It has free bytes, but no free inodes.
    pub lacks_inodes: bool,
}

/// A container that its restart policy keeps restarting after failures.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CrashLoop {
    pub restarts: u32,
    pub exit_code: i32,
    pub log: Vec<String>,
}
