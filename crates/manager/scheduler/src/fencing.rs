//! Fencing: a task is not placed while a previous one of its service may still run.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{ServiceId, Task, TaskState, TaskTemplate, Timestamp, fencing_delay};
use store::{Draft, View};

/// A task that has to stop and may still run.
#[derive(Debug)]
pub(crate) struct Predecessor {
    /// The slot that waits for it; absent if its slot is gone, so that any other one may replace it.
    slot: Option<u32>,
    /// The reason why other tasks wait.
    pub(crate) reason: String,
    /// The time by which its lease has expired and it has ended; absent if it has no lease.
    pub(crate) deadline: Option<Timestamp>,
}

fn has_fencing(spec: &TaskTemplate) -> bool {
    spec.service_labels.extensions().fencing_timeout.is_some()
}

/// Returns the predecessor for which a slot waits longest.
pub(crate) fn last_of_slot(predecessors: &[Predecessor], slot: u32) -> Option<&Predecessor> {
    let of_slot = predecessors.iter().filter(|predecessor| predecessor.slot.is_none_or(|own| own == slot));
    of_slot.max_by_key(|predecessor| (predecessor.deadline.is_none(), predecessor.deadline))
}

/// Returns the tasks for which new ones wait, if either has fencing. They may belong to a removed service of the same name.
pub(crate) fn predecessors(draft: &Draft, spec: &TaskTemplate, now: Timestamp) -> Vec<Predecessor> {
    let view = draft.view();
    let is_fenced = has_fencing(spec);
    let templates = view.templates_by_service_name(&spec.service_name);
    let services: BTreeSet<ServiceId> =
        templates.filter(|other| is_fenced || has_fencing(other)).map(|other| other.id.service).collect();
    let tasks = services.into_iter().flat_map(|service| view.tasks_of_service(service));
    let stopping = tasks.filter(|task| task.desired_state.is_stop() && task.may_be_running());
    let deadlines = stopping.filter_map(|task| {
        // A change in this pass gets its time when it is proposed.
        let is_stored = draft.base().task(task.id).is_some_and(|stored| stored.desired_state.is_stop());
        let ordered_at = if is_stored { task.meta.updated_at } else { now };
        match view.template(task.template_id()).and_then(|spec| fencing_delay(spec)) {
            Some(delay) => Some((task, Some(ordered_at.plus(delay)))),
            None => (is_fenced && task.status.state != TaskState::Orphaned).then_some((task, None)),
        }
    });
    let predecessor = |(task, deadline): (&Arc<Task>, _)| Predecessor {
        slot: (task.desired_state < TaskState::Remove).then_some(task.slot),
        reason: reason(view, spec, task),
        deadline,
    };
    deadlines
        .filter(|(_, deadline)| deadline.is_none_or(|deadline| deadline > now))
        .map(predecessor)
        .collect()
}

fn reason(view: &View, spec: &TaskTemplate, task: &Task) -> String {
    let node = task.node.and_then(|node| view.node(node));
    let node = node.map_or_else(|| "a removed node".to_owned(), |node| node.name());
    let limit = match view.template(task.template_id()).and_then(|spec| fencing_delay(spec)) {
        Some(delay) => format!("or is fenced after {} s", delay.as_secs()),
        None => "which was started without fencing".to_owned(),
    };
    format!("waits until {}.{} on {node} has stopped, {limit}", spec.service_name, task.slot)
}
