//! The progress of a command that has written a service; an extension to Docker's API.

use serde::{Deserialize, Serialize};

use crate::Time;

/// The managers' report on a creation, an update, a rollback or a scaling.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceProgress {
    pub name: String,
    pub phase: ProgressPhase,
    /// The parameter `since` for a command that writes after this report.
    pub baseline: Time,
    pub is_job: bool,
    /// Set while an update or a rollback waits, runs or is paused.
    pub has_unfinished_update: bool,
    /// The number of replicas that run or have finished.
    pub done: u64,
    pub wanted: u64,
    /// All tasks of a small service, and otherwise some of those with an error.
    pub tasks: Vec<TaskProgress>,
    /// What the command waits for, or its outcome.
    pub message: String,
    /// The reason of a failure.
    pub reason: String,
    /// The least time for which the replicas are still watched.
    pub remaining_milliseconds: u64,
    /// The id of the task whose log may explain a failure. It may belong to a dependency.
    pub failed_task: String,
    /// The consequences and remedies of a failure; otherwise warnings.
    pub notes: Vec<String>,
}

/// How far a command has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProgressPhase {
    /// Its update waits for dependencies.
    Waiting,
    RollingBack,
    Verifying,
    AwaitingPorts,
    Succeeded,
    Failed,
    /// Also any phase that a later version adds.
    #[default]
    #[serde(other)]
    Starting,
}

/// The progress of one replica.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskProgress {
    /// Its position or node, such as `1/3`.
    pub label: String,
    /// Empty if it has no task yet.
    pub state: String,
    /// The reason why it has failed or waits.
    pub error: String,
}
