//! The cluster state and its changes, reduced to what user interfaces show.

use serde::{Deserialize, Serialize};

/// A message of `/drover/watch`: a complete state, or the objects that changed since the previous message.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "is_default")])]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct WatchEvent {
    /// Milliseconds since 1970-01-01 UTC.
    #[serde_with(skip_apply)]
    pub time: i64,
    /// The message has all objects, and replaces earlier ones.
    pub is_snapshot: bool,
    /// The id of the leader; absent if it is unknown or has not changed.
    pub leader: Option<String>,
    /// The version up to which all nodes have applied network changes: a running task with a version up to this one
    /// receives traffic from all nodes. Absent if it has not changed.
    pub applied_version: Option<u64>,
    pub nodes: Vec<NodeEntry>,
    pub services: Vec<ServiceEntry>,
    pub tasks: Vec<TaskEntry>,
    /// The ids of removed objects.
    pub removed: Vec<String>,
    /// All problems, and the state of the quorum; absent if neither has changed.
    pub problems: Option<problem::ProblemList>,
}

impl WatchEvent {
    /// Returns `true` if the message says nothing.
    pub fn is_empty(&self) -> bool {
        let Self { time: _, is_snapshot, leader, applied_version, nodes, services, tasks, removed, problems } =
            self;
        let has_objects =
            !nodes.is_empty() || !services.is_empty() || !tasks.is_empty() || !removed.is_empty();
        !is_snapshot && leader.is_none() && applied_version.is_none() && problems.is_none() && !has_objects
    }
}

/// A node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeEntry {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// `manager` or `worker`.
    pub role: String,
    /// `active`, `pause` or `drain`.
    pub availability: String,
    /// `ready`, `down`, `unknown` or `disconnected`.
    pub state: String,
    #[serde(skip_serializing_if = "is_default")]
    pub message: String,
    #[serde(skip_serializing_if = "is_default")]
    pub address: String,
    #[serde(rename = "CPUs")]
    pub cpus: f64,
    pub memory_bytes: u64,
    /// Drover's version.
    #[serde(skip_serializing_if = "is_default")]
    pub engine_version: String,
}

/// A service.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "is_default")])]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceEntry {
    #[serde(rename = "ID")]
    #[serde_with(skip_apply)]
    pub id: String,
    #[serde_with(skip_apply)]
    pub name: String,
    /// The stack; empty if it belongs to none.
    pub stack: String,
    /// `replicated`, `global`, `replicated-job` or `global-job`.
    #[serde_with(skip_apply)]
    pub mode: String,
    /// The desired number of replicas, or of completions of a job; absent for a global service and a scheduled job.
    pub replicas: Option<u64>,
    #[serde_with(skip_apply)]
    pub image: String,
    /// The version of the task template, which new tasks have.
    #[serde_with(skip_apply)]
    pub spec_version: u32,
    pub ports: Vec<PortEntry>,
    /// The state of the last update or rollback, as in the Engine API; empty if there was none.
    pub update_state: String,
    pub update_message: String,
    /// The service has a former specification for a rollback.
    pub has_previous: bool,
    /// `scheduled`, `schedule_paused` or `last_run_failed`; empty without a schedule.
    pub schedule_state: String,
    /// The state in one word, such as `healthy` or `crashing`; empty in past states.
    pub state: String,
    /// The restarts of its replicas since their last update.
    pub restarts: u64,
    /// The end of a job or of its last run, in milliseconds since 1970-01-01 UTC.
    pub finished_at: Option<i64>,
}

/// A published port.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PortEntry {
    /// The addresses on which it is open; empty for all.
    #[serde(rename = "HostIPs", skip_serializing_if = "Vec::is_empty")]
    pub host_ips: Vec<std::net::IpAddr>,
    pub published: u16,
    pub target: u16,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: String,
}

/// A task.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskEntry {
    #[serde(rename = "ID")]
    pub id: String,
    pub service: String,
    /// 0 if the mode has no slots.
    #[serde(skip_serializing_if = "is_default")]
    pub slot: u32,
    #[serde(skip_serializing_if = "is_default")]
    pub node: String,
    pub state: String,
    pub desired_state: String,
    /// The time of the state, in milliseconds since 1970-01-01 UTC.
    pub since: i64,
    /// The log index at which the task was written.
    pub version: u64,
    pub spec_version: u32,
    /// The reason why the task waits or failed.
    #[serde(skip_serializing_if = "is_default")]
    pub error: String,
    /// The restarts of this version in the slot, up to this task.
    #[serde(skip_serializing_if = "is_default")]
    pub restarts: u32,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_events_without_content_are_empty() {
        assert!(WatchEvent { time: 5, ..WatchEvent::default() }.is_empty());
        assert!(!WatchEvent { is_snapshot: true, ..WatchEvent::default() }.is_empty());
        assert!(!WatchEvent { removed: vec!["a".into()], ..WatchEvent::default() }.is_empty());
    }
}
