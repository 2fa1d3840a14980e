//! The fields of a task that an import reads, in either cluster.

use serde::Deserialize;
use serde::de::IgnoredAny;

/// A task. Its slot is 0 in a global service.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Task {
    #[serde(rename = "ID")]
    pub id: String,
    pub version: Version,
    pub created_at: String,
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    #[serde(rename = "NodeID")]
    pub node_id: Option<String>,
    pub slot: u64,
    pub desired_state: TaskState,
    pub status: TaskStatus,
    pub job_iteration: Option<Version>,
}

/// The version of an object.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Version {
    pub index: u64,
}

/// What a node has reported about a task.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskStatus {
    pub state: TaskState,
    #[serde(rename = "Err")]
    pub error: Option<String>,
    pub container_status: Option<ContainerStatus>,
    pub awaited_ports: Option<IgnoredAny>,
}

/// The container of a task.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ContainerStatus {
    #[serde(rename = "ContainerID")]
    pub container_id: String,
}

/// The current or desired state of a task.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TaskState {
    New,
    Allocated,
    Pending,
    Assigned,
    Accepted,
    Preparing,
    Ready,
    Starting,
    Running,
    Complete,
    Shutdown,
    Failed,
    Rejected,
    Remove,
    Orphaned,
    #[default]
    #[serde(other)]
    Unknown,
}

impl Task {
    /// Returns the id of its node; empty if it has none.
    pub fn node(&self) -> &str {
        self.node_id.as_deref().unwrap_or_default()
    }

    /// Returns what it shares with its replacements: its slot, or else its node.
    pub fn replica(&self) -> (u64, &str) {
        (self.slot, if self.slot == 0 { self.node() } else { "" })
    }
}
