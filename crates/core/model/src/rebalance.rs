//! Rebalancing: moving the surplus tasks of a service to nodes that have fewer.

use crate::{Mode, Mount, NodeId, Service, ServiceSpec, TaskId, Timestamp, UpdateOrder};

/// The progress of the latest rebalancing of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rebalance {
    pub state: RebalanceState,
    pub started_at: Timestamp,
    /// No move begins before this time.
    pub resume_at: Timestamp,
    /// A hash of the available nodes, whose change starts rebalancing; absent without `--rebalance`.
    pub nodes_hash: Option<u64>,
    /// The moves in progress.
    pub moving: Vec<TaskMove>,
    /// The latest finished moves, oldest first.
    pub moved: Vec<TaskMove>,
    /// The number of all finished moves.
    pub moved_count: u64,
    /// What it waits for, why it has failed, or why no further task can move.
    pub message: String,
}

/// The state of a rebalancing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum RebalanceState {
    Running,
    Completed,
    Failed,
}

/// The replacement of a task by one on another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskMove {
    pub slot: u32,
    pub old: TaskId,
    pub new: TaskId,
    pub from: NodeId,
    pub to: NodeId,
    /// The time since which the leader knows that the new task is ready.
    pub ready_at: Option<Timestamp>,
}

impl Rebalance {
    /// The maximum length of `moving` and of `moved`, which are written with the service.
    pub const MOVES_MAX: usize = 100;
}

impl RebalanceState {
    /// Returns the name used by the API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl Service {
    /// Returns the rebalancing in progress.
    pub fn running_rebalance(&self) -> Option<&Rebalance> {
        self.rebalance.as_deref().filter(|rebalance| rebalance.state == RebalanceState::Running)
    }

    /// Returns the rebalancing in progress, or else a new one.
    pub fn running_or_new_rebalance(&self, now: Timestamp) -> Rebalance {
        self.running_rebalance().cloned().unwrap_or_else(|| Rebalance {
            state: RebalanceState::Running,
            started_at: now,
            resume_at: Timestamp::default(),
            nodes_hash: self.rebalance.as_ref().and_then(|last| last.nodes_hash),
            moving: Vec::new(),
            moved: Vec::new(),
            moved_count: 0,
            message: String::new(),
        })
    }

    /// Returns the moves in progress. Each has two tasks in its slot, whatever the update order is.
    pub fn moves(&self) -> &[TaskMove] {
        self.rebalance.as_ref().map_or(&[], |rebalance| &rebalance.moving)
    }
}

impl ServiceSpec {
    /// Returns the reason why the service cannot be rebalanced, if there is one. `is_bound` says that volumes bind its replicas.
    pub fn rebalance_obstacle(&self, is_bound: bool) -> Option<&'static str> {
        let allows_overlap =
            self.update.as_ref().is_some_and(|update| update.order == Some(UpdateOrder::StartFirst));
        // All replicas write to a source without placeholders already.
        let may_have_one_writer = |mount: &Mount| !mount.read_only && mount.source.contains("{{");
        if !matches!(self.mode, Mode::Replicated { .. }) {
            Some("only the tasks of replicated services move")
        } else if is_bound {
            Some("its tasks stay with their volumes; `drover volume move` moves a volume with its data")
        } else if self.labels.extensions().task.fencing_timeout.is_some() {
            Some(
                "fencing keeps a task from running beside its replacement; `drover service update --force` restarts and spreads all tasks",
            )
        } else if !allows_overlap && self.task.container.mounts.iter().any(may_have_one_writer) {
            Some(
                "a task and its replacement may both write to the mount of their replica; if that is safe, set --update-order start-first",
            )
        } else {
            None
        }
    }
}
