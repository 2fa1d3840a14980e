//! The environment of a decision.

use std::time::Duration;

use model::{NodeId, Task, Timestamp};

/// The inputs of decisions that are not stored. They are arguments, so that tests are deterministic.
#[derive(derive_more::Debug)]
#[debug("Env {{ now: {now:?}, .. }}")]
pub struct Env<'a> {
    pub now: Timestamp,
    /// Returns 128 random bits.
    pub next_id: &'a mut dyn FnMut() -> u128,
    /// Returns the time since which reports of a node may be missing; `None` if it is in contact with the leader.
    pub silent_since: &'a dyn Fn(NodeId) -> Option<Timestamp>,
}

impl<'a> Env<'a> {
    /// The interval at which a decision that waits for a silent node is repeated. Its return writes nothing.
    pub const SILENCE_POLL: Duration = Duration::from_millis(250);

    /// Returns an environment in which no node is silent.
    pub fn new(now: Timestamp, next_id: &'a mut dyn FnMut() -> u128) -> Self {
        Self { now, next_id, silent_since: &|_| None }
    }

    /// Returns `true` if the node of a task has been silent since before this time, so that its status may be outdated.
    pub fn is_stale(&self, task: &Task, time: Timestamp) -> bool {
        task.node.and_then(self.silent_since).is_some_and(|since| since < time)
    }
}
