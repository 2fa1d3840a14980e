//! The state and the health of a container.

use crate::Time;
use serde::{Deserialize, Serialize};

use crate::container::omitempty::{empty, null_if_empty};

/// The state of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct State {
    /// `created`, `running`, `paused`, `restarting`, `removing`, `exited` or `dead`.
    pub status: String,
    /// Whether the container is running, paused or restarting.
    pub running: bool,
    pub paused: bool,
    /// Whether the container has exited and will be restarted.
    pub restarting: bool,
    /// Whether the kernel's OOM killer killed the container.
    #[serde(rename = "OOMKilled")]
    pub oom_killed: bool,
    /// Whether the container cannot be used, but still exists.
    pub dead: bool,
    /// The ID of the init process; 0 unless the container is running.
    pub pid: i64,
    pub exit_code: i64,
    /// The error of the last failed start.
    pub error: String,
    pub started_at: Time,
    pub finished_at: Time,
    /// The health; `None` without a health check.
    #[serde(skip_serializing_if = "empty")]
    pub health: Option<Health>,
}

/// The health of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Health {
    /// `none`, `starting`, `healthy` or `unhealthy`.
    pub status: String,
    /// The number of consecutive failed checks.
    pub failing_streak: i64,
    /// The results of the last checks, oldest first.
    #[serde(serialize_with = "null_if_empty")]
    pub log: Vec<HealthcheckResult>,
}

/// The result of one health check.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HealthcheckResult {
    pub start: Time,
    pub end: Time,
    /// 0 if the container is healthy.
    pub exit_code: i64,
    /// The combined output of the check.
    pub output: String,
}
