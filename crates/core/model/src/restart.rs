//! Restart policies of tasks.

use std::time::Duration;

use crate::{NodeId, Task, TaskState, Timestamp};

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
        if !task.has_ended_unexpectedly() {
            return Self { total, consecutive: 0 };
        }
        let earlier = if task.final_uptime() < Self::STABLE_UPTIME { consecutive } else { 0 };
        Self { total: total.saturating_add(1), consecutive: earlier.saturating_add(1) }
    }
}

/// The failures of one version in a slot on one node. Each task passes them on, as it does its [`Restarts`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeFailures {
    pub node: NodeId,
    pub count: u32,
    pub last_at: Timestamp,
}

impl NodeFailures {
    /// The number of nodes in a task, which bounds its size.
    const NODES_MAX: usize = 8;

    /// Returns the failures up to and including that of this task, latest first. A task that has completed, or has run for
    /// [`Restarts::STABLE_UPTIME`], clears the earlier ones.
    pub fn after(task: &Task) -> Box<[Self]> {
        let has_succeeded =
            task.status.state == TaskState::Complete || task.final_uptime() >= Restarts::STABLE_UPTIME;
        let earlier = if has_succeeded { &[] } else { &*task.node_failures };
        let Some(node) = task.node.filter(|_| task.has_failed()) else { return earlier.into() };
        let count =
            earlier.iter().find(|failures| failures.node == node).map_or(0, |failures| failures.count);
        let own = Self { node, count: count.saturating_add(1), last_at: task.status.at };
        let others = earlier.iter().copied().filter(|failures| failures.node != node);
        std::iter::once(own).chain(others).take(Self::NODES_MAX).collect()
    }
}
