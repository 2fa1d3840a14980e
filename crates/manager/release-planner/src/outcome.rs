//! The outcome of a release, which follows from the states of its revisions and from its takeovers.

use std::time::Duration;

use authorization::Principal;
use model::{
    FailureCause, Release, ReleaseFailure, ReleaseFailureAction, ReleaseKind, ReleaseState, RevisionState,
    StepAction, StepResult, Takeover, Timestamp,
};
use orchestrator::revision::{self, Action, Rollback};
use store::View;

use crate::{queue, replacement};

/// It exceeds the time that an update gives a task to listen or to get a place, whose failure names the cause.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(10 * 60);
const CHANGED: &str = "another command has changed the service";
const REMOVED: &str = "the service was removed";

/// Returns the outcome of a running release with its reason, once it has one.
pub(crate) fn decide(
    view: &View,
    release: &Release,
    now: Timestamp,
) -> Option<(ReleaseState, Option<ReleaseFailure>)> {
    let outcome = of_revisions(view, release, now);
    if matches!(outcome, Some((ReleaseState::Succeeded, _))) && !release.steps.is_empty() {
        // The final removals are due.
        return None;
    }
    outcome.or_else(|| stall(view, release, now)).or_else(|| {
        let is_automatic = matches!(release.kind, ReleaseKind::AutomaticRollback { .. });
        (!is_automatic && is_user_removed(view, release))
            .then(|| (ReleaseState::Failed, Some(because("", "its user was removed"))))
    })
}

/// Returns `true` if the next step is a final removal, whose service still has to serve.
pub(crate) fn awaits_successors(view: &View, release: &Release, now: Timestamp) -> bool {
    if !replacement::has_only_final_removals(release) {
        return false;
    }
    match of_revisions(view, release, now) {
        Some((ReleaseState::Succeeded, _)) => replacement::has_draining_client(view, release),
        Some(_) => true,
        None => !replacement::needs_room(view, release, &replacement::replaced_services(view, release), now),
    }
}

/// Fails a release that has made no progress for too long, if it can be rolled back or has yet to remove a replaced
/// service. Even a detached client waits for that removal.
fn stall(view: &View, release: &Release, now: Timestamp) -> Option<(ReleaseState, Option<ReleaseFailure>)> {
    let is_stalled = (release.failure_action == ReleaseFailureAction::Rollback
        || !release.final_removals().is_empty())
        && queue::is_stalled(view, release, now, PROGRESS_TIMEOUT)
        && !queue::has_working_task(view, release);
    let reason = format!("it has made no progress for {} minutes", PROGRESS_TIMEOUT.as_secs() / 60);
    is_stalled.then(|| (ReleaseState::Failed, Some(because("", &reason))))
}

/// Returns the services that have their restored specs already, but do not run well with them yet. A rollback is judged by
/// these too, so that its repetition waits or fails as the first attempt does.
pub fn unfinished_services(view: &View, rollback: &Rollback, now: Timestamp) -> Vec<StepResult> {
    let kept = rollback.steps.iter().filter(|step| matches!(step.action, Action::Keep) && !step.runs_once);
    let mut results = Vec::new();
    for service in kept.filter_map(|step| view.service_by_name(&step.name)) {
        let Some(state) = queue::state_of(view, service, now) else { continue };
        if !state.is_final() || (state.is_failure() && !revision::has_recovered(view, service, now)) {
            let (name, revision) = (service.spec.name.clone(), revision::requested(view, service));
            results.push(StepResult { name, action: StepAction::Keep, revision });
        }
    }
    results
}

/// Returns the user whose role limits the steps of a release; `None` for full access.
pub fn principal(view: &View, release: &Release) -> Option<Principal> {
    // It restores only stored specs, and the removal of a user must not leave a stack half deployed.
    if matches!(release.kind, ReleaseKind::AutomaticRollback { .. }) && is_user_removed(view, release) {
        return None;
    }
    stored_principal(release)
}

fn stored_principal(release: &Release) -> Option<Principal> {
    release.principal.clone().map(|(name, certificate_digest)| Principal { name, certificate_digest })
}

pub(crate) fn is_user_removed(view: &View, release: &Release) -> bool {
    stored_principal(release).is_some_and(|it| it.find(view).is_err())
}

fn of_revisions(
    view: &View,
    release: &Release,
    now: Timestamp,
) -> Option<(ReleaseState, Option<ReleaseFailure>)> {
    let states: Vec<(&StepResult, RevisionState)> =
        release.services.iter().filter_map(|it| Some((it, state(view, release, it, now)?))).collect();
    let written =
        || states.iter().filter(|(service, _)| service.action.writes_spec()).map(|(_, state)| state);
    // The failure of an unchanged service must not cancel the changes of the others.
    let is_written = replacement::has_only_final_removals(release) && written().all(RevisionState::is_final);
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
    if let Some((job, _)) = release.takeovers.iter().find(|(_, it)| **it == Takeover::MigrationRemoved) {
        return Some((ReleaseState::Failed, Some(because(job, REMOVED))));
    }
    if let Some(job) = queue::awaited_migration(view, release, now) {
        let state = queue::state_of(view, job, now).filter(RevisionState::is_failure)?;
        return Some((ReleaseState::Failed, Some(failure(&job.spec.name, &state))));
    }
    if !is_written || states.iter().any(|(_, state)| !state.is_final()) {
        return None;
    }
    let lost = release.takeovers.iter().find_map(|(name, takeover)| loss(name, *takeover)).or_else(|| {
        // A revision that is no longer stored is no success.
        let (service, _) = states.iter().find(|(_, state)| *state == RevisionState::Superseded)?;
        Some(because(&service.name, CHANGED))
    });
    Some((if lost.is_some() { ReleaseState::Superseded } else { ReleaseState::Succeeded }, lost))
}

/// Returns the reason why a release cannot succeed after a takeover.
pub(crate) fn loss(service: &str, takeover: Takeover) -> Option<ReleaseFailure> {
    match takeover {
        Takeover::Lossless => None,
        Takeover::Changed | Takeover::MigrationChanged => Some(because(service, CHANGED)),
        Takeover::Removed | Takeover::MigrationRemoved => Some(because(service, REMOVED)),
    }
}

fn state(view: &View, release: &Release, service: &StepResult, now: Timestamp) -> Option<RevisionState> {
    let state = match service.action {
        StepAction::Create | StepAction::Update => {
            let state = revision::state(view, service.revision, now).unwrap_or(RevisionState::Superseded);
            let present = view.service(service.revision.service);
            match present.filter(|it| revision::requested(view, it) == service.revision) {
                Some(present) if state == RevisionState::Succeeded => {
                    revision::replica_state(view, present, release.meta.created_at, now)
                }
                Some(_) | None => state,
            }
        }
        StepAction::Keep => revision::state(view, service.revision, now)?,
        StepAction::Remove | StepAction::Cancel => return None,
    };
    // A failure before a takeover still counts.
    (state.is_failure() || !release.takeovers.contains_key(&service.name)).then_some(state)
}

fn failure(service: &str, state: &RevisionState) -> ReleaseFailure {
    let RevisionState::Failed(failure) = state else { return because(service, "its update was cancelled") };
    ReleaseFailure { task: failure.task, ..because(service, &failure.message) }
}

pub(crate) fn because(service: &str, reason: &str) -> ReleaseFailure {
    ReleaseFailure { service: service.to_owned(), reason: reason.to_owned(), task: None }
}

/// Sets the outcome, and discards the remaining steps with their credentials.
pub(crate) fn end(release: &mut Release, state: ReleaseState, failure: Option<ReleaseFailure>) {
    (release.state, release.failure) = (state, failure);
    release.steps.clear();
}
