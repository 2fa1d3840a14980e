//! Fencing: a task is not placed while a previous one of its service may still run.

use std::collections::{BTreeMap, BTreeSet};

use model::{ServiceId, Spec, Task, TaskState, Timestamp, fencing_delay, fencing_timeout};
use store::{Draft, View};

/// A task that has to stop and may still run.
#[derive(Debug)]
pub(crate) struct Predecessor {
    /// The reason why other tasks wait.
    pub(crate) reason: String,
    /// The time by which its lease has expired and it has ended; absent if it has no lease.
    pub(crate) deadline: Option<Timestamp>,
}

/// The services that have a task template with fencing, by their names. Removed ones are included.
pub(crate) type FencedServices<'a> = BTreeMap<&'a str, BTreeSet<ServiceId>>;

pub(crate) fn fenced_services(view: &View) -> FencedServices<'_> {
    let mut services = FencedServices::new();
    for spec in view.specs().filter(|spec| fencing_timeout(&spec.service_labels).is_some()) {
        services.entry(&spec.service_name).or_default().insert(spec.id.service);
    }
    services
}

/// Returns the task for which new tasks wait longest, if they or that task have fencing. It may be in any slot, and belong
/// to a removed service of the same name.
pub(crate) fn predecessor(
    draft: &Draft,
    fenced: &FencedServices<'_>,
    spec: &Spec,
    now: Timestamp,
) -> Option<Predecessor> {
    let view = draft.view();
    let mut services = fenced.get(spec.service_name.as_str())?.clone();
    let is_fenced = fencing_timeout(&spec.service_labels).is_some();
    if is_fenced {
        services.extend(
            view.specs()
                .filter(|other| other.service_name == spec.service_name)
                .map(|other| other.id.service),
        );
    }
    let tasks = services.into_iter().flat_map(|service| view.tasks_of_service(service));
    let stopping = tasks.filter(|task| task.desired_state.is_stop() && task.may_be_running());
    let deadlines = stopping.filter_map(|task| {
        // A change in this pass gets its time when it is proposed.
        let is_stored = draft.base().task(task.id).is_some_and(|stored| stored.desired_state.is_stop());
        let ordered_at = if is_stored { task.meta.updated_at } else { now };
        match view.spec(task.spec_id()).and_then(|spec| fencing_delay(spec)) {
            Some(delay) => Some((task, Some(ordered_at.plus(delay)))),
            None => (is_fenced && task.status.state != TaskState::Orphaned).then_some((task, None)),
        }
    });
    let (task, deadline) = deadlines
        .filter(|(_, deadline)| deadline.is_none_or(|deadline| deadline > now))
        .max_by_key(|(_, deadline)| (deadline.is_none(), *deadline))?;
    Some(Predecessor { reason: reason(view, spec, task), deadline })
}

fn reason(view: &View, spec: &Spec, task: &Task) -> String {
    let node = task.node.and_then(|node| view.node(node));
    let node = node.map_or_else(|| "a removed node".to_owned(), |node| node.name());
    let limit = match view.spec(task.spec_id()).and_then(|spec| fencing_delay(spec)) {
        Some(delay) => format!("or is fenced after {} s", delay.as_secs()),
        None => "which was started without fencing".to_owned(),
    };
    format!("waits until {}.{} on {node} has stopped, {limit}", spec.service_name, task.slot)
}
