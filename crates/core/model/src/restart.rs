//! Restart policies of tasks.

use std::time::Duration;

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
