//! Explanations why a service is not in its desired state; an extension to Docker's API.

use serde::{Deserialize, Serialize};

use crate::{ScheduleStatus, Time};

/// The state of a service, and what keeps it from its desired state.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Explanation {
    #[serde(rename = "ID")]
    pub id: String,
    pub name: String,
    /// Number of tasks in their desired state.
    pub running: u64,
    /// Number of desired tasks.
    pub wanted: u64,
    /// The reasons for the difference.
    pub findings: Vec<Finding>,
    /// The ids that the conditions behind the findings have as problems, once they last.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<String>,
    /// The entries of `/drover/problems` that affect the service.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<problem::Problem>,
    /// Its open problems that do not count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silenced: Vec<problem::SilencedProblem>,
    /// The reason why problems may be missing.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub incomplete: String,
    /// The load of an autoscaled service, and the last decision.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub autoscaling: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule_status: Option<ScheduleStatus>,
    /// The images of the spec that too few nodes hold.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_copies: Vec<MissingCopy>,
    /// A note on the published ports whose requests are not observed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub unobserved: String,
}

/// An image that too few nodes hold.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct MissingCopy {
    pub image: String,
    /// Set while a node makes its first attempt to get the image.
    pub in_progress: bool,
    pub reason: String,
}

/// A reason, with all tasks that it applies to.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Finding {
    /// The names of the tasks; empty if the reason applies to the whole service.
    pub tasks: Vec<String>,
    /// The state of the tasks, such as `pending`.
    pub state: String,
    /// The time since which the longest waiting task is in this state.
    pub since: Time,
    pub reason: String,
    /// Advice for the user; empty if it is enough to wait.
    pub help: String,
    /// The reasons of the nodes that reject the tasks.
    pub nodes: Vec<NodeFinding>,
}

/// The reason why a node rejects a task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeFinding {
    #[serde(rename = "ID")]
    pub id: String,
    /// The name that users see.
    pub name: String,
    /// The reason, as a phrase that follows the name of the node.
    pub reason: String,
    /// Advice for the user.
    pub help: String,
}
