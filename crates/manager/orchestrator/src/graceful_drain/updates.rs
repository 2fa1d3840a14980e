//! The updates for which a drain may wait without a deadlock.

use std::collections::BTreeSet;

use model::{Service, Task, TaskState};
use store::View;

use crate::dependencies;

/// Returns `true` if a service has an update that can end while this replica stays: nothing in its wait-for graph has failed,
/// is stalled, or is the service of that replica.
pub(super) fn is_progressing<'a>(view: &'a View, service: &'a Service, replica: &Task) -> bool {
    if !service.has_update_in_progress() && !service.has_pending_update() {
        return false;
    }
    let (mut open, mut visited) = (vec![service], BTreeSet::from([service.id]));
    while let Some(service) = open.pop() {
        let blockers = match service.pending_update() {
            Some(pending) => pending.blockers.clone(),
            None if is_stalled(view, service) => return false,
            None => dependencies::start_blockers(view, service, service.meta.updated_at),
        };
        if service.id == replica.service || blockers.iter().any(|blocker| blocker.reason.is_failure()) {
            return false;
        }
        let is_unstarted_job = service.spec.mode.is_job()
            && view.tasks_of_service(service.id).any(|task| task.desired_state == TaskState::Ready);
        let interrupted = dependencies::interrupted_dependency(view, service).filter(|_| is_unstarted_job);
        let awaited = blockers.iter().filter_map(|blocker| view.service_by_name(&blocker.service));
        open.extend(awaited.chain(interrupted).map(|next| &**next).filter(|next| visited.insert(next.id)));
    }
    true
}

/// Returns `true` if a task of the service waits for a node or a drain, keeps failing, or is overloaded.
fn is_stalled(view: &View, service: &Service) -> bool {
    let live = || view.tasks_of_service(service.id).filter(|task| task.is_live());
    // An update does not wait for replicas that have never had room.
    let needs_all = service.spec.replicas().is_none() || live().all(|task| task.is_pending());
    live().any(|task| {
        task.is_unschedulable() && view.predecessor(task).map_or(needs_all, |old| !old.is_stopping())
            || task.restarts.consecutive >= crate::revision::FAILURES_MAX && !task.is_ready()
            || task.is_overloaded() && task.spec_version == service.spec_version
            || super::is_held(view, service, task)
    })
}
