//! The configuration and progress of rolling updates.

use std::time::Duration;

use crate::{Invalid, Service, ServiceSpec, Timestamp};

/// The default monitoring period, as in Swarm.
const MONITOR_DEFAULT: Duration = Duration::from_secs(5);

/// The configuration of a rolling update or rollback, as a spec has it. An [`UpdatePolicy`] adds what it omits.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct UpdateConfig {
    /// The number of slots updated at a time; 0 means all at once.
    pub parallelism: Option<u64>,
    /// The pause between two slots of the same update worker.
    pub delay: Duration,
    /// The reaction when more tasks fail than `max_failure_ratio` allows.
    pub failure_action: Option<FailureAction>,
    /// The time during which an updated task is monitored for failure after its start.
    pub monitor: Option<Duration>,
    /// The tolerated ratio of failed tasks, 0 to 1.
    pub max_failure_ratio: f32,
    pub order: Option<UpdateOrder>,
}

impl UpdateConfig {
    /// Replaces an omitted parallelism, failure action and order by Swarm's defaults. Format 6 cannot store omissions.
    pub fn make_explicit(&mut self) {
        self.parallelism.get_or_insert(UpdatePolicy::SWARM.parallelism);
        self.failure_action.get_or_insert(UpdatePolicy::SWARM.failure_action);
        self.order.get_or_insert(UpdatePolicy::SWARM.order);
    }

    /// Omits the parallelism and failure action that [`Self::make_explicit`] sets. Its order stays, since a program may rely
    /// on never running twice.
    pub fn omit_swarm_defaults(&mut self) {
        self.parallelism.take_if(|it| *it == UpdatePolicy::SWARM.parallelism);
        self.failure_action.take_if(|it| *it == UpdatePolicy::SWARM.failure_action);
    }

    /// Turns a configuration of updates into one that can be stored while format 6 is active. A named `pause` stays.
    pub fn fit_format_6(&mut self) {
        let names_pause = self.failure_action == Some(FailureAction::Pause);
        self.make_explicit();
        if !names_pause {
            self.omit_swarm_defaults();
        }
    }

    /// Takes an omitted parallelism, failure action and order from `base`.
    fn policy(&self, base: UpdatePolicy) -> UpdatePolicy {
        UpdatePolicy {
            parallelism: self.parallelism.unwrap_or(base.parallelism),
            // A delay asks for a slow update.
            has_growing_batches: base.has_growing_batches
                && self.parallelism.is_none()
                && self.delay.is_zero(),
            delay: self.delay,
            failure_action: self.failure_action.unwrap_or(base.failure_action),
            monitor: self.monitor.unwrap_or(MONITOR_DEFAULT),
            max_failure_ratio: self.max_failure_ratio,
            order: self.order.unwrap_or(base.order),
        }
    }

    pub(crate) fn validate(&self) -> Result<(), Invalid> {
        if !(0.0..=1.0).contains(&self.max_failure_ratio) {
            return Err(Invalid::because(
                "TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1",
            ));
        }
        Ok(())
    }
}

/// The meaning of an omitted failure action and order. It is decided once for each update, since it depends on tasks
/// that the update replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UpdateDefaults {
    pub failure_action: FailureAction,
    pub order: UpdateOrder,
}

/// The settings that apply to an update or a rollback: an [`UpdateConfig`] without omissions.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct UpdatePolicy {
    pub parallelism: u64,
    /// Set if `parallelism` is only the size of the first batch.
    pub has_growing_batches: bool,
    pub delay: Duration,
    pub failure_action: FailureAction,
    pub monitor: Duration,
    pub max_failure_ratio: f32,
    pub order: UpdateOrder,
}

impl UpdatePolicy {
    /// Swarm's defaults. They apply without [`UpdateDefaults`]: at format 6, and to tasks that move outside of an update.
    const SWARM: Self = Self {
        parallelism: 1,
        has_growing_batches: false,
        delay: Duration::ZERO,
        failure_action: FailureAction::Pause,
        monitor: MONITOR_DEFAULT,
        max_failure_ratio: 0.0,
        order: UpdateOrder::StopFirst,
    };
}

impl ServiceSpec {
    /// Returns the policy of updates.
    pub fn update_policy(&self, defaults: Option<UpdateDefaults>) -> UpdatePolicy {
        let base = match defaults {
            Some(UpdateDefaults { failure_action, order }) => {
                UpdatePolicy { has_growing_batches: true, failure_action, order, ..UpdatePolicy::SWARM }
            }
            None => UpdatePolicy::SWARM,
        };
        self.update.as_ref().map_or(base, |config| config.policy(base))
    }

    /// Returns the policy of rollbacks. By default, they keep a service as available as its updates, and are as fast.
    pub fn rollback_policy(&self, defaults: Option<UpdateDefaults>) -> UpdatePolicy {
        let base = UpdatePolicy {
            delay: Duration::ZERO,
            failure_action: FailureAction::Pause,
            max_failure_ratio: 0.0,
            ..self.update_policy(defaults)
        };
        self.rollback.as_ref().map_or(base, |config| config.policy(base))
    }
}

impl Service {
    /// Returns the defaults of the update or rollback that is running or paused.
    pub fn rollout_defaults(&self) -> Option<UpdateDefaults> {
        self.update_status.as_ref().filter(|status| !status.state.is_completed())?.defaults
    }

    /// Returns `true` if a rollback is running or paused.
    pub fn is_rolling_back(&self) -> bool {
        let state = self.update_status.as_ref().map(|status| status.state);
        matches!(state, Some(UpdateState::RollbackStarted | UpdateState::RollbackPaused))
    }

    /// Returns the policy by which tasks are replaced at present.
    pub fn rollout_policy(&self) -> UpdatePolicy {
        let defaults = self.rollout_defaults();
        let policy = if self.is_rolling_back() {
            self.spec.rollback_policy(defaults)
        } else {
            self.spec.update_policy(defaults)
        };
        // Before the first start there are no running tasks that have to stay available.
        if self.is_awaiting_dependencies() {
            UpdatePolicy {
                parallelism: 0,
                has_growing_batches: false,
                order: UpdateOrder::StopFirst,
                ..policy
            }
        } else {
            policy
        }
    }
}

/// The reaction to too many failed tasks during an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum FailureAction {
    /// Pauses the update until the user acts.
    Pause,
    /// Ignores the failures.
    Continue,
    /// Returns to the previous spec.
    Rollback,
}

impl FailureAction {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The order in which an update stops the old task and starts the new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum UpdateOrder {
    /// The old task stops before the new one starts.
    StopFirst,
    /// The new task runs before the old one stops.
    StartFirst,
}

impl UpdateOrder {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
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
    /// Absent if it was started at format 6.
    pub defaults: Option<UpdateDefaults>,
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
