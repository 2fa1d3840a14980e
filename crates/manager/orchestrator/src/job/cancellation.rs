//! Jobs of a release that was given up. They keep their tasks and logs, and start no further tasks.

use std::sync::Arc;

use model::{RevisionId, Service, StopCause, Task, TaskState};
use store::View;

use crate::revision;
use crate::service_plan::ServicePlan;

/// Returns `true` if the revision in effect starts no further task.
pub(crate) fn is_cancelled(view: &View, service: &Service) -> bool {
    if !service.spec.mode.is_job() || service.spec.schedule().is_some() {
        return false;
    }
    let number = revision::numbered(view, service).active;
    let active = number.and_then(|number| view.revision(RevisionId { service: service.id, number }));
    active.is_some_and(|revision| revision.state.stops_job())
}

/// Shuts down the tasks that have not started. The others continue, since an interrupted migration can be half applied.
pub(super) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    let tasks = service_plan.slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    let waiting: Vec<Arc<Task>> = tasks
        .filter(|task| task.desired_state == TaskState::Ready || task.status.state < TaskState::Assigned)
        .cloned()
        .collect();
    for task in waiting {
        service_plan.stop_for(&task, StopCause::User);
    }
}
