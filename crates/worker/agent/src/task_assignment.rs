//! The assignments of single tasks, as their runners get them.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Task, TaskId, TaskState, TaskTemplate};
use tokio::sync::watch;
use wire::assignment::{Assignment, AssignmentItem, AssignmentItems, ItemKey};

use crate::runtime::TaskAssignment;

pub(crate) fn assigned_tasks(items: &AssignmentItems) -> impl Iterator<Item = TaskId> {
    // Task keys sort before all others.
    items.keys().map_while(|key| if let ItemKey::Task(id) = key { Some(*id) } else { None })
}

pub(crate) fn assigned_task(items: &AssignmentItems, id: TaskId) -> Option<&Arc<Task>> {
    if let AssignmentItem::Task(task) = items.get(&ItemKey::Task(id))? { Some(task) } else { None }
}

pub(crate) fn assigned_template<'a>(
    items: &'a AssignmentItems,
    task: &Task,
) -> Option<&'a Arc<TaskTemplate>> {
    let item = items.get(&ItemKey::TaskTemplate(task.template_id()))?;
    if let AssignmentItem::TaskTemplate(template) = item { Some(template) } else { None }
}

/// Returns the tasks whose assignments a message changes when it is applied to `items`, or `None` if it may change any.
pub(crate) fn affected_tasks(message: &Assignment, items: &AssignmentItems) -> Option<BTreeSet<TaskId>> {
    let template_of = |item: &AssignmentItem| {
        if let AssignmentItem::Task(task) = item { Some(task.template_id()) } else { None }
    };
    let templates: BTreeSet<_> = message.put.iter().filter_map(template_of).collect();
    let mut tasks = BTreeSet::new();
    for key in message.put.iter().map(AssignmentItem::key).chain(message.removed.iter().copied()) {
        match key {
            ItemKey::Task(id) => _ = tasks.insert(id),
            // A template comes with its first tasks on the node.
            ItemKey::TaskTemplate(id) if templates.contains(&id) && !items.contains_key(&key) => {}
            ItemKey::TaskTemplate(_) | ItemKey::Network(_) | ItemKey::Secret(_) => return None,
            ItemKey::Endpoint(..)
            | ItemKey::Node(_)
            | ItemKey::Port(..)
            | ItemKey::Service(..)
            | ItemKey::Routes(_)
            | ItemKey::Certificate(_)
            | ItemKey::Image(_)
            | ItemKey::Policy(_) => {}
        }
    }
    (message.sequence != 0).then_some(tasks)
}

/// Returns `true` if the container of a task must not be created yet. It would take an address that the node allocates,
/// and the predecessor may have the only one. Jobs are exempt, since managers start them only after their preparation.
pub(crate) fn defers_container(assignment: &TaskAssignment) -> bool {
    let TaskAssignment { task, spec, .. } = assignment;
    task.desired_state == TaskState::Ready && !task.is_job && !spec.node_networks.is_empty()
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
    let spec = assigned_template(items, task)?;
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
