//! Dependencies that a pending update already waits for.
//!
//! Scaling or editing a service clears its update status, and removes failed tasks. The absence of a failure therefore
//! starts no update: the revisions of the dependency have to show that a new version has succeeded.

use model::{
    BlockReason, Blocker, Condition, RevisionAction, RevisionState, Service, ServiceSpec, TaskSpec, Timestamp,
};
use store::View;

use super::state;

/// Returns the reason why a dependency, which is the `listed` blocker of an update, has not succeeded yet. The update
/// was written at `since`.
pub(super) fn missing_success(
    view: &View,
    service: &Service,
    condition: Condition,
    (listed, since): (&Blocker, Timestamp),
) -> Option<BlockReason> {
    use BlockReason::{Failed, NotUpdated, Paused, RolledBack};
    let last_reason = listed.reason;
    // Format 4 does not store the number.
    let awaited = listed.revision.unwrap_or_else(|| {
        view.revisions_of_service(service.id).rfind(|it| it.at <= since).map_or(0, |it| it.id.number)
    });
    if restored_by(view, service).is_some_and(|number| number > awaited || last_reason == RolledBack) {
        return Some(RolledBack);
    }
    let (revision, unfinished) = (view.latest_revision(service.id), state::unfinished_change(view, service));
    if revision.is_some_and(|it| it.state.is_failure()) {
        return unfinished.filter(|reason| reason.is_failure()).or(Some(Failed));
    }
    if unfinished.is_some() {
        return unfinished;
    }
    if state::desired_count(service) == 0 && service.spec.autoscale_bounds().is_none() {
        let is_deployed_without_replicas = last_reason == NotUpdated
            && revision.is_none_or(|it| it.id.number <= awaited && it.spec.mode == service.spec.mode);
        return (!is_deployed_without_replicas).then_some(Failed);
    }
    let is_monitored = !service.spec.mode.is_job()
        && matches!(last_reason, NotUpdated | Paused | RolledBack | Failed)
        && revision.is_some_and(|it| it.state != RevisionState::Succeeded);
    is_monitored.then(|| if state::has_failed(view, service, condition) { Failed } else { NotUpdated })
}

/// Returns the revision by which a service has returned to the tasks that it has, by a rollback or by an update to those of
/// an earlier success.
fn restored_by(view: &View, service: &Service) -> Option<u32> {
    let tasks = |spec: &ServiceSpec| TaskSpec {
        force_update: 0,
        placement: None,
        restart: None,
        ..spec.task.clone()
    };
    let current = tasks(service.requested_spec());
    let mut newest_first = view.revisions_of_service(service.id).rev().peekable();
    let mut introduced_by = None;
    while let Some(revision) = newest_first.next_if(|it| tasks(&it.spec) == current) {
        if matches!(revision.action, RevisionAction::Rollback | RevisionAction::AutomaticRollback) {
            return Some(revision.id.number);
        }
        introduced_by = Some(revision.id.number);
    }
    introduced_by
        .filter(|_| newest_first.any(|it| it.state == RevisionState::Succeeded && tasks(&it.spec) == current))
}
