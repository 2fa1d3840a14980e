//! The configuration and progress of rolling updates.

use std::time::Duration;

use crate::{Invalid, Timestamp};

/// The configuration of a rolling update or rollback.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateConfig {
    /// The number of slots updated at a time; 0 means all at once.
    pub parallelism: u64,
    /// The pause between two slots of the same update worker.
    pub delay: Duration,
    /// The reaction when more tasks fail than `max_failure_ratio` allows.
    pub failure_action: FailureAction,
    /// The time during which an updated task is monitored for failure after its start; absent means 5 s.
    pub monitor: Option<Duration>,
    /// The tolerated ratio of failed tasks, 0 to 1.
    pub max_failure_ratio: f32,
    pub order: UpdateOrder,
}

impl Default for UpdateConfig {
    fn default() -> Self {
        Self {
            parallelism: 1,
            delay: Duration::ZERO,
            failure_action: FailureAction::Pause,
            monitor: None,
            max_failure_ratio: 0.0,
            order: UpdateOrder::StopFirst,
        }
    }
}

impl UpdateConfig {
    pub(crate) fn validate(&self) -> Result<(), Invalid> {
        if !(0.0..=1.0).contains(&self.max_failure_ratio) {
            return Err(Invalid::because(
                "TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1",
            ));
        }
        Ok(())
    }
}

/// The reaction to too many failed tasks during an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureAction {
    /// Pauses the update until the user acts.
    Pause,
    /// Ignores the failures.
    Continue,
    /// Returns to the previous spec.
    Rollback,
}

/// The order in which an update stops the old task and starts the new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpdateOrder {
    /// The old task stops before the new one starts.
    StopFirst,
    /// The new task runs before the old one stops.
    StartFirst,
}

/// The progress of an update.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateStatus {
    pub state: UpdateState,
    pub started_at: Option<Timestamp>,
    pub completed_at: Option<Timestamp>,
    /// A description of the last event, in Swarm's words.
    pub message: String,
    /// Set if the update has failed because no node could get one of its images.
    pub image_error: Option<String>,
}

/// The state of an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpdateState {
    /// Replaces tasks.
    Updating,
    /// Paused after failures.
    Paused,
    Completed,
    /// Returns to the previous spec.
    RollbackStarted,
    /// The rollback paused after failures.
    RollbackPaused,
    /// The rollback completed.
    RollbackCompleted,
}

impl UpdateState {
    /// Returns `true` while an update or a rollback replaces tasks.
    pub fn is_in_progress(self) -> bool {
        matches!(self, Self::Updating | Self::RollbackStarted)
    }

    /// Returns `true` if an update or a rollback has paused after failures.
    pub fn is_paused(self) -> bool {
        matches!(self, Self::Paused | Self::RollbackPaused)
    }

    /// Returns `true` if an update or a rollback has completed.
    pub fn is_completed(self) -> bool {
        matches!(self, Self::Completed | Self::RollbackCompleted)
    }
}
