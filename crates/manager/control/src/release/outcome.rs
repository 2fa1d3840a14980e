//! The outcome of a release, which follows from the states of its revisions.

use std::collections::BTreeSet;

use model::{
    FailureCause, Release, ReleaseFailure, ReleaseState, ReleasedAction, ReleasedService, RevisionState,
    Timestamp,
};
use orchestrator::revision;
use store::{Change, Key, View};

use super::queue;

/// Returns the outcome of a running release with its reason, once it has one.
pub(super) fn decide(
    view: &View,
    release: &Release,
    now: Timestamp,
) -> Option<(ReleaseState, Option<ReleaseFailure>)> {
    let states: Vec<(&ReleasedService, RevisionState)> =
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
            if service.action == ReleasedAction::Keep && state.cause() == Some(FailureCause::Paused) {
                failure.reason = format!(
                    "{}; the service is unchanged since then, and `drover service update --force {name}` tries it again",
                    failure.reason
                );
            }
            return Some((ReleaseState::Failed, Some(failure)));
        }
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
            Some(because(&service.name, "another command has changed the service")),
        ),
        None => (ReleaseState::Succeeded, None),
    })
}

fn state(view: &View, service: &ReleasedService, now: Timestamp) -> Option<RevisionState> {
    match service.action {
        ReleasedAction::Create | ReleasedAction::Update => {
            Some(revision::state(view, service.revision, now).unwrap_or(RevisionState::Superseded))
        }
        ReleasedAction::Keep => revision::state(view, service.revision, now),
        ReleasedAction::Remove | ReleasedAction::Cancel => None,
    }
}

fn failure(service: &str, state: &RevisionState) -> ReleaseFailure {
    let RevisionState::Failed(failure) = state else { return because(service, "its update was cancelled") };
    because(service, &failure.message)
}

pub(super) fn because(service: &str, reason: &str) -> ReleaseFailure {
    ReleaseFailure { service: service.to_owned(), reason: reason.to_owned() }
}

/// Sets the outcome, and discards the remaining steps with their credentials.
pub(super) fn end(release: &mut Release, state: ReleaseState, failure: Option<ReleaseFailure>) {
    (release.state, release.failure) = (state, failure);
    release.steps.clear();
}

/// Returns the changes that end the releases which could create a removed service again, by a step or by a rollback.
/// `stack rm` is a series of such removals. As with any superseded release, their pending updates never start.
pub(crate) fn end_for_removal(view: &View, changes: &[Change], now: Timestamp) -> Vec<Change> {
    let removed = changes.iter().find_map(|change| {
        if let Change::Delete(Key::Service(id), _) = change { view.service(*id) } else { None }
    });
    let Some(service) = removed else { return Vec::new() };
    let releases =
        service.requested_spec().stack().into_iter().flat_map(|stack| view.releases_of_stack(stack));
    let affected = releases.filter(|release| {
        !release.state.has_ended()
            && (!release.steps.is_empty()
                || release.services.iter().any(|it| it.revision.service == service.id))
    });
    let (mut ended, mut revisions) = (Vec::new(), BTreeSet::new());
    for release in affected {
        revisions.extend(super::progress::own_revisions(view, release));
        let mut release = Release::clone(release);
        let failure = because(&service.spec.name, "the service was removed");
        end(&mut release, ReleaseState::Superseded, Some(failure));
        ended.push(Change::Put(release.into()));
    }
    revisions.retain(|id| {
        id.service != service.id && view.service(id.service).is_some_and(|it| it.pending.is_some())
    });
    revisions.into_iter().flat_map(|id| revision::cancel(view, id, now)).chain(ended).collect()
}
