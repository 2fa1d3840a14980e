//! Replacements of tasks that may be kept, since their node has returned.

use std::sync::Arc;

use model::{NodeState, Task};
use store::View;

/// Returns `true` if the node of a provisionally stopped task has returned. `orchestrator` then decides on the task.
pub fn has_returned(view: &View, task: &Task) -> bool {
    task.has_provisional_stop()
        && task
            .node
            .and_then(|node| view.node(node))
            .is_some_and(|node| node.status.state == NodeState::Ready)
}

/// Returns `true` if a pending task has to wait for that decision.
pub(crate) fn awaits_decision(view: &View, pending: &Task) -> bool {
    let is_undecided = |old: &Arc<Task>| {
        (old.service, old.slot) == (pending.service, pending.slot) && has_returned(view, old)
    };
    match pending.node {
        Some(node) => view.tasks_on_node(node).any(is_undecided),
        None => view.tasks_of_slot(pending.service, pending.slot).any(is_undecided),
    }
}
