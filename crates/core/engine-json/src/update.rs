//! Rolling updates of services: their configuration and status.

use model::{FailureAction, Invalid, UpdateOrder, UpdateState};
use serde::{Deserialize, Serialize};

use crate::Time;
use crate::omitempty::{duration, empty, nanoseconds, ratio};

/// The configuration of a rolling update or a rollback.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UpdateConfig {
    /// Number of slots that are updated concurrently; 0 means all.
    pub parallelism: u64,
    /// `true` beside a `parallelism` of 1 if the spec omits that. An extension, since Docker reads an absent number as 0.
    #[serde(skip_serializing_if = "empty")]
    pub default_parallelism: Option<bool>,
    /// The delay between two slots, in nanoseconds.
    #[serde(skip_serializing_if = "empty")]
    pub delay: i64,
    /// `pause`, `continue` or `rollback`; empty for the default.
    #[serde(skip_serializing_if = "empty")]
    pub failure_action: String,
    /// The time for which a new task must keep running, in nanoseconds; 0 means 5 s.
    #[serde(skip_serializing_if = "empty")]
    pub monitor: i64,
    /// The accepted ratio of failed tasks.
    #[serde(serialize_with = "ratio")]
    pub max_failure_ratio: f32,
    /// `stop-first` or `start-first`; empty for the default.
    pub order: String,
}

impl TryFrom<UpdateConfig> for model::UpdateConfig {
    type Error = Invalid;

    fn try_from(config: UpdateConfig) -> Result<Self, Invalid> {
        let UpdateConfig {
            parallelism,
            default_parallelism,
            delay,
            failure_action,
            monitor,
            max_failure_ratio,
            order,
        } = config;
        let failure_action = match failure_action.as_str() {
            "" => None,
            "pause" => Some(FailureAction::Pause),
            "continue" => Some(FailureAction::Continue),
            "rollback" => Some(FailureAction::Rollback),
            other => return Err(Invalid::because(format!("unrecognized update failure action {other}"))),
        };
        let order = match order.as_str() {
            "" => None,
            "stop-first" => Some(UpdateOrder::StopFirst),
            "start-first" => Some(UpdateOrder::StartFirst),
            other => return Err(Invalid::because(format!("unrecognized update order {other}"))),
        };
        let monitor = duration(monitor, "TaskSpec: update-monitor")?;
        // A program may change the number, and send back the fields that it does not know.
        let omits_parallelism = default_parallelism == Some(true) && parallelism == 1;
        Ok(Self {
            parallelism: (!omits_parallelism).then_some(parallelism),
            delay: duration(delay, "TaskSpec: update-delay")?,
            failure_action,
            monitor: (!monitor.is_zero()).then_some(monitor),
            max_failure_ratio,
            order,
        })
    }
}

impl From<&model::UpdateConfig> for UpdateConfig {
    fn from(config: &model::UpdateConfig) -> Self {
        let model::UpdateConfig { parallelism, delay, failure_action, monitor, max_failure_ratio, order } =
            config;
        Self {
            parallelism: parallelism.unwrap_or(1),
            default_parallelism: parallelism.is_none().then_some(true),
            delay: nanoseconds(*delay),
            failure_action: failure_action.map_or("", FailureAction::as_str).into(),
            monitor: monitor.map(nanoseconds).unwrap_or_default(),
            max_failure_ratio: *max_failure_ratio,
            order: order.map_or("", UpdateOrder::as_str).into(),
        }
    }
}

impl From<model::UpdatePolicy> for UpdateConfig {
    fn from(policy: model::UpdatePolicy) -> Self {
        let model::UpdatePolicy {
            parallelism,
            has_growing_batches,
            delay,
            failure_action,
            monitor,
            max_failure_ratio,
            order,
        } = policy;
        Self::from(&model::UpdateConfig {
            parallelism: (!has_growing_batches).then_some(parallelism),
            delay,
            failure_action: Some(failure_action),
            monitor: Some(monitor),
            max_failure_ratio,
            order: Some(order),
        })
    }
}

impl UpdateConfig {
    /// Returns a configuration that omits every setting.
    pub fn omitted() -> Self {
        Self::from(&model::UpdateConfig::default())
    }
}

/// The direct and indirect dependencies that keep an update from starting.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PendingUpdate {
    /// The names of the services that are not ready yet.
    pub waits_for: Vec<String>,
    /// The names of the services that have failed, were rolled back, or do not exist.
    pub failed: Vec<String>,
}

impl From<&model::Wait> for PendingUpdate {
    fn from(pending: &model::Wait) -> Self {
        let name = |blocker: &model::Blocker| blocker.service.clone();
        let waiting = pending.blockers.iter().filter(|blocker| !blocker.reason.is_failure());
        Self { waits_for: waiting.map(name).collect(), failed: pending.failures().map(name).collect() }
    }
}

/// The status of an update.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UpdateStatus {
    /// The state, such as `updating`.
    pub state: String,
    pub started_at: Option<Time>,
    pub completed_at: Option<Time>,
    pub message: String,
}

impl From<&model::UpdateStatus> for UpdateStatus {
    fn from(status: &model::UpdateStatus) -> Self {
        let model::UpdateStatus { state, started_at, completed_at, message, image_error: _, defaults: _ } =
            status;
        let state = match state {
            UpdateState::Updating => "updating",
            UpdateState::Paused => "paused",
            UpdateState::Completed => "completed",
            UpdateState::RollbackStarted => "rollback_started",
            UpdateState::RollbackPaused => "rollback_paused",
            UpdateState::RollbackCompleted => "rollback_completed",
        };
        Self {
            state: state.into(),
            started_at: started_at.map(Time::from),
            completed_at: completed_at.map(Time::from),
            message: message.clone(),
        }
    }
}
