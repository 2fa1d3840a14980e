//! Jobs of a release that was given up. They keep their tasks and logs, and start no further tasks.

use std::sync::Arc;

use model::{RevisionOutcome, Service, StopCause, Task, TaskState};
use store::View;

use crate::service_plan::ServicePlan;

/// Returns `true` if the version in effect is stored as a failure: by the rollback of its stack, or since a pending
/// update has followed its failed tasks.
pub(crate) fn is_cancelled(view: &View, service: &Service) -> bool {
    if !service.spec.mode.is_job() || service.spec.schedule().is_some() {
        return false;
    }
    let mut revisions = view.revisions_of_service(service.id).rev();
    let in_effect = match service.pending {
        Some(_) => revisions.skip(1).find(|it| it.spec.task.container == service.spec.task.container),
        None => revisions.next(),
    };
    in_effect.is_some_and(|revision| revision.outcome == RevisionOutcome::Failed)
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
