//! Tasks of nodes that are or were down, which are kept unless their replacements get a node.

use std::sync::Arc;

use model::{NodeState, Task, TaskState};
use store::{Draft, TaskKey, View};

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

/// Confirms the stops of tasks whose replacements have a node.
pub(crate) fn confirm_replaced(draft: &mut Draft) {
    let view = draft.view();
    let is_replaced = |old: &&Arc<Task>| {
        old.has_provisional_stop()
            && view.service(old.service).is_some_and(|service| service.spec.mode.has_slots())
            && view
                .tasks_of_slot(old.service, old.slot)
                .any(|new| new.is_live() && new.status.state >= TaskState::Assigned)
    };
    let tasks = view.unready_nodes().flat_map(|node| view.tasks_on_node(node.id));
    let replaced: Vec<_> = tasks.filter(is_replaced).map(|old| (TaskKey::of(old), ())).collect();
    draft.change_tasks(replaced, |old, ()| old.confirm_stop());
}
