//! The load of autoscaled services.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The time after which a node repeats an unchanged report.
pub const LOAD_HEARTBEAT: Duration = Duration::from_secs(2);

/// What a node is asked to measure.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LoadQuery {
    /// By the ids of services.
    pub services: BTreeMap<String, LoadSources>,
}

/// The sources of the load of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LoadSources {
    /// Set for its traffic through the proxy.
    pub proxy: bool,
    /// Set for the connections of its tasks.
    pub sockets: bool,
    /// The ports whose connections are left out, since proxies keep pools of them.
    pub http_ports: BTreeSet<u16>,
    /// Set for the CPU and memory of its tasks.
    pub cgroups: bool,
    /// Set for the connections of its tasks that are not idle.
    pub active_connections: bool,
}

impl LoadSources {
    /// Returns `true` if anything is measured for each task.
    pub fn has_task_source(&self) -> bool {
        self.sockets || self.cgroups || self.active_connections
    }
}

/// The present load on one node. It replaces the previous report.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LoadReport {
    /// The services that have traffic, by id; absent if the proxy does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<BTreeMap<String, ProxyLoad>>,
    /// By the ids of tasks.
    pub tasks: BTreeMap<String, TaskLoad>,
}

/// The traffic of a service through one proxy.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProxyLoad {
    /// The requests in flight or queued, and those that would be if none were rejected.
    pub requests: f64,
    /// The connections that wait for a replica.
    pub held_connections: f64,
    /// Set if clients wait for a replica, or were rejected.
    pub has_backlog: bool,
}

/// The load of a task. Values that were not measured are absent.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskLoad {
    pub connections: Option<f64>,
    /// The connections to any port that await a response, or carry data.
    pub active_connections: Option<u64>,
    /// Set if a client has just sent data to any port.
    pub is_receiving: bool,
    /// The number of busy CPUs.
    pub cpu: Option<f64>,
    pub memory_bytes: Option<f64>,
}
