//! A revision as one attempt of a release: its state, its cancellation, and whether another attempt is needed.

use std::sync::Arc;

use model::{
    Condition, FailureCause, Revision, RevisionEvent, RevisionId, RevisionState, Service, Task, TaskState,
    Timestamp, UpdateState, UpdateStatus,
};
use store::{Change, View};

use crate::revision::{failure, history, references};
use crate::{dependencies, rollout};

/// Returns the state by which a release judges a revision: the stored one, or a failure while it waits for a dependency
/// that has failed or is missing.
pub fn state(view: &View, id: RevisionId, now: Timestamp) -> Option<RevisionState> {
    let service = requesting_service(view, id);
    let state = match view.revision(id) {
        Some(revision) => revision.state.clone(),
        None => history::latest(view, service?, now).state.clone(),
    };
    let failure = service.and_then(|service| failure::of_dependencies(view, service, now));
    Some(failure.map(RevisionEvent::Failed).into_iter().fold(state, RevisionState::after))
}

/// Returns the changes after which nothing of a revision starts by itself: its pending update or first start never
/// begins, its update pauses, and its job starts no further task. Running tasks and rollbacks continue. It needs format 5.
pub fn cancel(view: &View, id: RevisionId, now: Timestamp) -> Vec<Change> {
    let Some(service) = requesting_service(view, id) else { return Vec::new() };
    let revision = view.revision(id).cloned().unwrap_or_else(|| history::latest(view, service, now));
    let is_rolling_back = service.pending.is_none()
        && service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::RollbackStarted);
    if revision.state == RevisionState::Succeeded || is_rolling_back {
        return Vec::new();
    }
    let mut next = Service::clone(service);
    if let Some(pending) = &mut next.pending {
        pending.blockers = dependencies::pending_blockers(view, service, pending);
    }
    let failed = failure::of_update(view, &next).map(RevisionEvent::Failed);
    let ended = if next.spec.mode.is_job() { RevisionEvent::JobStopped } else { RevisionEvent::Cancelled };
    let state = failed.into_iter().chain([ended]).fold(revision.state.clone(), RevisionState::after);
    match &mut next.pending {
        Some(pending) if pending.has_ended() => {}
        Some(pending) => pending.blockers.push(dependencies::cancellation(service)),
        None => pause(view, &mut next, now),
    }
    if state == revision.state && next == **service {
        return Vec::new();
    }
    // Even an unchanged service is written, since that causes the planning of its tasks.
    vec![Change::Put(Revision { state, ..Revision::clone(&revision) }.into()), Change::Put(next.into())]
}

fn pause(view: &View, service: &mut Service, now: Timestamp) {
    let status = service.update_status.as_ref();
    let may_continue = match failure::of_update(view, service) {
        Some(failure) => failure.cause == FailureCause::Image,
        None => rollout::has_unfinished_update(view, service),
    };
    if may_continue && !service.is_awaiting_dependencies {
        service.update_status = Some(UpdateStatus {
            state: UpdateState::Paused,
            started_at: status.and_then(|status| status.started_at).or(Some(now)),
            completed_at: None,
            message: "it was cancelled when its release ended".into(),
            image_error: status.and_then(|status| status.image_error.clone()),
        });
    }
}

/// Returns `true` if a deployment has to write an unchanged service again, as a new attempt. An update that its own
/// tasks have paused is not resumed, and a job that may still be running is not repeated.
pub fn needs_retry(view: &View, service: &Service) -> bool {
    if let Some(pending) = &service.pending {
        return pending.has_failed();
    }
    let failed = view.latest_revision(service.id).map(|it| &it.state).filter(|state| state.is_failure());
    if history::is_unscheduled_job(&service.spec) {
        let may_run = |task: &Arc<Task>| {
            let is_started =
                task.status.state >= TaskState::Starting || task.desired_state == TaskState::Complete;
            is_started && task.may_be_running() && !task.status.state.is_terminal()
        };
        return (failed.is_some() || dependencies::has_failed(view, service, Condition::Completed))
            && !view.tasks_of_service(service.id).any(may_run);
    }
    failed.is_some_and(|state| !matches!(state.cause(), Some(FailureCause::Paused | FailureCause::Unknown)))
}

fn requesting_service(view: &View, id: RevisionId) -> Option<&Arc<Service>> {
    view.service(id.service).filter(|service| references::requested(view, service) == id)
}
