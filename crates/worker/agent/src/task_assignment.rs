//! The assignments of single tasks, as their runners get them.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Task, TaskId};
use tokio::sync::watch;
use wire::assignment::{AssignmentItem, AssignmentItems, ItemKey};

use crate::runtime::TaskAssignment;

/// Returns the tasks that should not stop.
pub(crate) fn desired_tasks(items: &AssignmentItems) -> BTreeSet<TaskId> {
    // Task keys sort before all others.
    let tasks = items
        .values()
        .map_while(|item| if let AssignmentItem::Task(task) = item { Some(task) } else { None });
    tasks.filter(|task| !task.desired_state.is_stop()).map(|task| task.id).collect()
}

/// Sends an assignment to a runner if it differs from the previous one.
pub(crate) fn update_assignment(sender: &watch::Sender<TaskAssignment>, assignment: TaskAssignment) {
    sender.send_if_modified(|current| {
        let is_confirmed = current.needs_manager() && assignment.log_index != 0;
        let differs =
            is_confirmed || *current != TaskAssignment { log_index: current.log_index, ..assignment.clone() };
        if differs {
            *current = assignment;
        }
        differs
    });
}

/// Returns the assignment of a task, once its spec and networks are known.
pub(crate) fn task_assignment(
    task: &Arc<Task>,
    log_index: u64,
    items: &AssignmentItems,
) -> Option<TaskAssignment> {
    let Some(AssignmentItem::TaskTemplate(spec)) = items.get(&ItemKey::TaskTemplate(task.template_id()))
    else {
        return None;
    };
    let networks = task
        .addresses
        .iter()
        .map(|address| match items.get(&ItemKey::Network(address.network)) {
            Some(AssignmentItem::Network(network)) => Some(network.clone()),
            _ => None,
        })
        .collect::<Option<Vec<_>>>()?;
    let references = spec.task.container.secrets.iter();
    let secrets = references.filter_map(|reference| match items.get(&ItemKey::Secret(reference.id)) {
        Some(AssignmentItem::Secret(secret)) => Some(secret.clone()),
        _ => None,
    });
    let secrets = secrets.collect();
    Some(TaskAssignment { task: task.clone(), spec: spec.clone(), networks, secrets, log_index })
}
