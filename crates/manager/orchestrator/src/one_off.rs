//! One-off tasks. `control` creates them, and nothing replaces them.

use model::{ServiceId, Task, TaskState, Timestamp};
use store::{Draft, ServiceExtent, Touched, View};

use crate::{graceful_drain, node_loss};

/// Starts the one-off task with this service id once its client is attached. Returns `false` if there is none to keep.
pub(crate) fn plan(draft: &mut Draft, id: ServiceId, now: Timestamp) -> bool {
    let view = draft.view();
    let Some(one_off) = view.templates_of_service(id).find_map(|template| template.one_off) else {
        return false;
    };
    let Some(task) = view.tasks_of_service(id).next().cloned() else { return false };
    let has_lost_node = task.may_be_running()
        && node_loss::loss_of(view, &task).is_some()
        && !graceful_drain::is_draining(view, &task);
    if one_off.expires_at <= now || view.service(one_off.service).is_none() || has_lost_node {
        return false;
    }
    if one_off.may_start && task.desired_state == TaskState::Ready {
        draft.put(Task { desired_state: TaskState::Complete, ..Task::clone(&task) });
    }
    draft.wake_at(one_off.expires_at, Touched::for_service(id, ServiceExtent::Whole));
    true
}

/// Returns the service ids of the one-off tasks of a service that has been removed.
pub(crate) fn of_removed_service(view: &View, id: ServiceId) -> Vec<ServiceId> {
    if view.service(id).is_some() {
        return Vec::new();
    }
    let Some(template) = view.templates_of_service(id).next() else { return Vec::new() };
    view.templates_by_service_name(&template.service_name)
        .filter(|other| other.one_off.is_some_and(|one_off| one_off.service == id))
        .map(|other| other.id.service)
        .collect()
}
