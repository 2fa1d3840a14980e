//! Dependencies that a pending update already waits for.
//!
//! Scaling or editing a service clears its update status, and removes failed tasks. The absence of a failure therefore
//! starts no update: the revisions of the dependency have to show that a new version has succeeded.

use model::{
    BlockReason, Condition, RevisionAction, RevisionOutcome, Service, ServiceSpec, TaskSpec, Timestamp,
};
use store::View;

use super::state;

/// Returns the reason why a dependency, which has blocked an update for `last_reason`, has not succeeded yet. The update
/// was written at `since`.
pub(super) fn missing_success(
    view: &View,
    service: &Service,
    condition: Condition,
    (last_reason, since): (BlockReason, Timestamp),
) -> Option<BlockReason> {
    use BlockReason::{Failed, NotUpdated, Paused, RolledBack};
    if restored_at(view, service).is_some_and(|time| time > since || last_reason == RolledBack) {
        return Some(RolledBack);
    }
    if let Some(reason) = state::unfinished_change(view, service) {
        return Some(reason);
    }
    let revision = view.latest_revision(service.id);
    if state::desired_count(service) == 0 && service.spec.autoscale_bounds().is_none() {
        let is_deployed_without_replicas = last_reason == NotUpdated
            && revision.is_none_or(|it| it.at <= since && it.spec.mode == service.spec.mode);
        return (!is_deployed_without_replicas).then_some(Failed);
    }
    // A job can complete on a node that was given up. The release has been reported as failed by then.
    if service.spec.mode.is_job() && last_reason == Failed && state::changed_at(view, service) <= since {
        return Some(Failed);
    }
    let is_monitored = !service.spec.mode.is_job()
        && matches!(last_reason, NotUpdated | Paused | RolledBack | Failed)
        && revision.is_some_and(|it| it.outcome != RevisionOutcome::Succeeded);
    is_monitored.then(|| if state::has_failed(view, service, condition) { Failed } else { NotUpdated })
}

/// Returns the time at which a service has returned to the tasks that it has, by a rollback or by an update to those of
/// an earlier success.
fn restored_at(view: &View, service: &Service) -> Option<Timestamp> {
    let tasks = |spec: &ServiceSpec| TaskSpec {
        force_update: 0,
        placement: None,
        restart: None,
        ..spec.task.clone()
    };
    let current = tasks(service.requested_spec());
    let mut newest_first = view.revisions_of_service(service.id).rev().peekable();
    let mut introduced_at = None;
    while let Some(revision) = newest_first.next_if(|it| tasks(&it.spec) == current) {
        if matches!(revision.action, RevisionAction::Rollback | RevisionAction::AutomaticRollback) {
            return Some(revision.at);
        }
        introduced_at = Some(revision.at);
    }
    introduced_at.filter(|_| {
        newest_first.any(|it| it.outcome == RevisionOutcome::Succeeded && tasks(&it.spec) == current)
    })
}
