//! The environment of a decision.

use std::collections::BTreeSet;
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
    /// Returns what the nodes have at a host path; `None` until they have answered.
    pub find_path: &'a dyn Fn(&str) -> Option<PathOwners>,
}

/// The nodes that have something at a host path. Nodes that are down or do not answer are left out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PathOwners {
    pub with_path: BTreeSet<NodeId>,
    /// Those with files in a directory, or with a shared file system there.
    pub with_files: BTreeSet<NodeId>,
}

impl<'a> Env<'a> {
    /// The interval at which a decision that waits for a silent node is repeated. Its return writes nothing.
    pub const SILENCE_POLL: Duration = Duration::from_millis(250);

    /// Returns an environment in which no node is silent, and none has a host path.
    pub fn new(now: Timestamp, next_id: &'a mut dyn FnMut() -> u128) -> Self {
        Self { now, next_id, silent_since: &|_| None, find_path: &|_| Some(PathOwners::default()) }
    }

    /// Returns `true` if the node of a task has been silent since before this time, so that its status may be outdated.
    pub fn is_stale(&self, task: &Task, time: Timestamp) -> bool {
        task.node.and_then(self.silent_since).is_some_and(|since| since < time)
    }
}
