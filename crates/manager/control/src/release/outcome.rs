//! The outcome of a release, which follows from the states of its revisions.

use authorization::Principal;
use model::{
    FailureCause, Release, ReleaseFailure, ReleaseKind, ReleaseState, RevisionState, StepAction, StepResult,
    Timestamp,
};
use orchestrator::revision;
use store::View;

use super::queue;

pub(super) const CHANGED: &str = "another command has changed the service";
pub(super) const REMOVED: &str = "the service was removed";

/// Returns the outcome of a running release with its reason, once it has one.
pub(super) fn decide(
    view: &View,
    release: &Release,
    now: Timestamp,
) -> Option<(ReleaseState, Option<ReleaseFailure>)> {
    of_revisions(view, release, now).or_else(|| {
        let is_automatic = matches!(release.kind, ReleaseKind::AutomaticRollback { .. });
        (!is_automatic && is_user_removed(view, release))
            .then(|| (ReleaseState::Failed, Some(because("", "its user was removed"))))
    })
}

pub(super) fn principal(release: &Release) -> Option<Principal> {
    release.principal.clone().map(|(name, certificate_digest)| Principal { name, certificate_digest })
}

pub(super) fn is_user_removed(view: &View, release: &Release) -> bool {
    principal(release).is_some_and(|it| it.find(view).is_err())
}

fn of_revisions(
    view: &View,
    release: &Release,
    now: Timestamp,
) -> Option<(ReleaseState, Option<ReleaseFailure>)> {
    let states: Vec<(&StepResult, RevisionState)> =
        release.services.iter().filter_map(|it| Some((it, state(view, it, now)?))).collect();
    let written =
        || states.iter().filter(|(service, _)| service.action.writes_spec()).map(|(_, state)| state);
    // The failure of an unchanged service must not cancel the changes of the others.
    let is_written = release.steps.is_empty() && written().all(RevisionState::is_final);
    if is_written || written().any(RevisionState::is_failure) {
        let failed = states.iter().filter(|(_, state)| state.is_failure());
        let cause = failed.min_by_key(|(service, state)| {
            (
                state.cause().is_none(),
                state.cause() == Some(FailureCause::Dependency),
                !service.action.writes_spec(),
            )
        });
        if let Some((service, state)) = cause {
            let (name, mut failure) = (&service.name, failure(&service.name, state));
            if service.action == StepAction::Keep && state.cause() == Some(FailureCause::Paused) {
                failure.reason = format!(
                    "{}; the service is unchanged since then, and `drover service update --force {name}` tries it again",
                    failure.reason
                );
            }
            return Some((ReleaseState::Failed, Some(failure)));
        }
    }
    if let Some(job) = removed_migration(view, release) {
        return Some((ReleaseState::Failed, Some(because(&job.name, REMOVED))));
    }
    if let Some(job) = queue::awaited_migration(view, release, now) {
        let state = queue::state_of(view, job, now).filter(RevisionState::is_failure)?;
        return Some((ReleaseState::Failed, Some(failure(&job.spec.name, &state))));
    }
    if !is_written || states.iter().any(|(_, state)| !state.is_final()) {
        return None;
    }
    Some(match states.iter().find(|(_, state)| *state == RevisionState::Superseded) {
        Some((service, _)) => (
            ReleaseState::Superseded,
            Some(because(&service.name, view.service(service.revision.service).map_or(REMOVED, |_| CHANGED))),
        ),
        // Another command has superseded one of its steps.
        None if release.failure.is_some() => (ReleaseState::Superseded, release.failure.clone()),
        None => (ReleaseState::Succeeded, None),
    })
}

/// Returns a job that the release needs, and that another command has removed before its success.
fn removed_migration<'a>(view: &View, release: &'a Release) -> Option<&'a StepResult> {
    release.services.iter().find(|job| {
        job.action != StepAction::Remove
            && view.service(job.revision.service).is_none()
            && view.revision(job.revision).is_some_and(|it| it.state != RevisionState::Succeeded)
            && queue::needs_completion(view, release, &job.name)
    })
}

fn state(view: &View, service: &StepResult, now: Timestamp) -> Option<RevisionState> {
    match service.action {
        StepAction::Create | StepAction::Update => {
            Some(revision::state(view, service.revision, now).unwrap_or(RevisionState::Superseded))
        }
        StepAction::Keep => revision::state(view, service.revision, now),
        StepAction::Remove | StepAction::Cancel => None,
    }
}

fn failure(service: &str, state: &RevisionState) -> ReleaseFailure {
    let RevisionState::Failed(failure) = state else { return because(service, "its update was cancelled") };
    ReleaseFailure { task: failure.task, ..because(service, &failure.message) }
}

pub(super) fn because(service: &str, reason: &str) -> ReleaseFailure {
    ReleaseFailure { service: service.to_owned(), reason: reason.to_owned(), task: None }
}

/// Sets the outcome, and discards the remaining steps with their credentials.
pub(super) fn end(release: &mut Release, state: ReleaseState, failure: Option<ReleaseFailure>) {
    (release.state, release.failure) = (state, failure);
    release.steps.clear();
}
