//! The progress of rebalancing.

use serde::{Deserialize, Serialize};

use crate::Time;

/// The progress of the latest rebalancing of a service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Rebalance {
    /// `running`, `completed` or `failed`.
    pub state: String,
    pub started_at: Time,
    pub message: String,
    pub moving: Vec<TaskMove>,
    /// The latest finished moves, oldest first.
    pub moved: Vec<TaskMove>,
    pub moved_count: u64,
}

/// The move of a replica, with the names of its task and of both nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TaskMove {
    pub task: String,
    pub from: String,
    pub to: String,
}
