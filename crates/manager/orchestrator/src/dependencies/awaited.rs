//! Dependencies that an update or a first start already waits for.
//!
//! Scaling or editing a service clears its update status, and removes failed tasks. The absence of a failure therefore
//! starts no update: the revisions of the dependency have to show that a new version has succeeded.

use model::{
    BlockReason, Blocker, Condition, RevisionAction, RevisionState, Service, ServiceSpec, TaskSpec, Timestamp,
};
use store::View;

use super::graph::Edge;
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
    // A wait that was stored in format 4 lacks the number.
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

/// Returns what has happened to a migration that one of the `deployments` of a spec has written, if it was removed or
/// rolled back before it succeeded.
pub(super) fn lost_migration(
    view: &View,
    spec: &ServiceSpec,
    edge: &Edge<'_>,
    deployments: &[&str],
) -> Option<BlockReason> {
    if edge.dependency.condition != Condition::Completed || deployments.is_empty() {
        return None;
    }
    let (reason, lost_by) = match edge.target {
        Some(job) => (BlockReason::RolledBack, restored_by(view, job)?),
        None => (BlockReason::Missing, u32::MAX),
    };
    let is_write = |action: RevisionAction| matches!(action, RevisionAction::Create | RevisionAction::Update);
    let written = view.revisions_of_stack(spec.stack()?, 0..=u32::MAX).rfind(|it| {
        edge.has_name(&it.spec.name)
            && edge.target.is_none_or(|job| job.id == it.id.service)
            && is_write(it.action)
            && !it.deployment.is_empty()
            && deployments.contains(&it.deployment.as_str())
    })?;
    let numbers = written.id.number..lost_by;
    let since = view.revisions_of_service(written.id.service).filter(|it| numbers.contains(&it.id.number));
    let has_succeeded =
        since.take_while(|it| is_write(it.action)).any(|it| it.state == RevisionState::Succeeded);
    (!numbers.is_empty() && !has_succeeded && written.spec.schedule().is_none()).then_some(reason)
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
