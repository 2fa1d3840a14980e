//! The effect of node failures and drains on tasks.

use model::{Availability, NodeState, ServiceId, Task, TaskState, Timestamp};
use store::{Draft, View};

use crate::scope::Scope;

/// The reason why a task cannot stay on its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeLoss {
    /// The node is down or was removed. The task cannot be stopped, and its state is unknown.
    Gone,
    /// The node is drained. Its tasks are stopped and run elsewhere.
    Drained,
}

/// Returns the reason why the task cannot stay on its node, if there is one.
pub(crate) fn loss_of(view: &View, task: &Task) -> Option<NodeLoss> {
    let Some(node) = view.node(task.node?) else {
        return Some(NodeLoss::Gone);
    };
    match (node.status.state, node.spec.availability) {
        (NodeState::Down, _) => Some(NodeLoss::Gone),
        (NodeState::Unknown | NodeState::Ready | NodeState::Disconnected, Availability::Drain) => {
            Some(NodeLoss::Drained)
        }
        (
            NodeState::Unknown | NodeState::Ready | NodeState::Disconnected,
            Availability::Active | Availability::Pause,
        ) => None,
    }
}

/// Returns `true` if the final state of the task cannot be determined.
pub(crate) fn is_lost(view: &View, task: &Task) -> bool {
    loss_of(view, task) == Some(NodeLoss::Gone)
}

/// Marks the stopping tasks of removed nodes as orphaned. The removal does that itself, except for tasks that were
/// assigned while it was in flight.
pub(crate) fn orphan_tasks(draft: &mut Draft, id: ServiceId, scope: Scope<'_>, now: Timestamp) {
    let view = draft.view();
    let stopping =
        scope.tasks(view, id).filter(|task| task.is_stopping() && task.desired_state < TaskState::Remove);
    let orphans = stopping.filter(|task| task.node.is_some_and(|node| view.node(node).is_none()));
    for mut task in orphans.map(|task| (**task).clone()).collect::<Vec<_>>() {
        task.orphan(now, "Task belonged to a node that has been deleted");
        draft.put(task);
    }
}
