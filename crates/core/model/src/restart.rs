//! Restart policies of tasks.

use std::time::Duration;

use crate::Task;

/// The conditions under which an ended task is replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestartPolicy {
    pub condition: RestartCondition,
    /// The time before the replacement starts; absent means 5 s.
    pub delay: Option<Duration>,
    /// The maximum number of restarts within the window; 0 means unlimited.
    pub max_attempts: u64,
    /// The period over which restarts are counted; absent or zero means forever.
    pub window: Option<Duration>,
}

impl RestartPolicy {
    /// The default restart delay, as in Swarm.
    pub const DELAY_DEFAULT: Duration = Duration::from_secs(5);

    /// Returns the window, unless restarts are counted forever.
    pub fn finite_window(&self) -> Option<Duration> {
        self.window.filter(|window| !window.is_zero())
    }
}

impl Default for RestartPolicy {
    fn default() -> Self {
        Self { condition: RestartCondition::Any, delay: None, max_attempts: 0, window: None }
    }
}

/// The task exits after which a replacement is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartCondition {
    None,
    /// After an exit status other than 0.
    OnFailure,
    /// After every exit.
    Any,
}

/// The restarts of one version in a slot. Each task passes them on, since the history has only the last tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Restarts {
    pub total: u32,
    /// Those since a task was stopped on request, or has run for [`Self::STABLE_UPTIME`].
    pub consecutive: u32,
}

impl Restarts {
    /// The uptime after which the end of a task does not continue a crash loop, as in Kubernetes.
    pub const STABLE_UPTIME: Duration = Duration::from_secs(10 * 60);

    /// Returns the restarts of the task that replaces this one.
    pub fn after(task: &Task) -> Self {
        let Self { total, consecutive } = task.restarts;
        if !task.status.state.is_unrequested_end() {
            return Self { total, consecutive: 0 };
        }
        let earlier = if task.final_uptime() < Self::STABLE_UPTIME { consecutive } else { 0 };
        Self { total: total.saturating_add(1), consecutive: earlier.saturating_add(1) }
    }
}
