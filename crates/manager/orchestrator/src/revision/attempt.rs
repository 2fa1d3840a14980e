//! A revision as one attempt of a release: its state, its cancellation, and whether another attempt is needed.

use std::sync::Arc;
use std::time::Duration;

use model::{
    Condition, Failure, FailureCause, Revision, RevisionEvent, RevisionId, RevisionState, Service, Task,
    TaskState, Timestamp, UpdateState, UpdateStatus,
};
use store::{Change, View};

use crate::revision::{Event, failure, history, outcome, references, transition};
use crate::scope::Scope;
use crate::slots::{Slot, Slots};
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

/// Returns the state of all replicas of a service that a release has written at the time `since`. A revision succeeds with
/// its first replica, and scaling makes none. Replicas for which the cluster has no room are not awaited.
pub fn replica_state(view: &View, service: &Service, since: Timestamp, now: Timestamp) -> RevisionState {
    let is_job = service.spec.mode.is_job();
    // Such an update is that of another command.
    if service.is_blocked()
        || service.is_rolling_out()
        || is_job && !history::is_unscheduled_job(&service.spec)
    {
        return RevisionState::Succeeded;
    }
    let is_recent = |failure: &Failure| {
        failure.task.and_then(|id| view.task(id)).is_none_or(|task| task.meta.updated_at >= since)
    };
    if let Some(failure) = failure::of_tasks(view, service, Scope::All, since).filter(is_recent) {
        return RevisionState::Failed(failure);
    }
    if is_job {
        return RevisionState::Succeeded;
    }
    let slots = Slots::of(view, service, Scope::All);
    let is_planned = service.spec.replicas().is_none_or(|replicas| slots.iter().count() as u64 >= replicas);
    let monitor = outcome::monitor(service);
    let is_proven = |slot: &Slot| proven_at(slot, since, monitor).is_some_and(|time| time <= now);
    if is_planned && slots.iter().all(|(_, slot)| is_proven(slot)) {
        RevisionState::Succeeded
    } else {
        RevisionState::RollingOut
    }
}

/// Returns the time at which a slot has stayed up with a task that was created after `since`; `None` while none runs.
/// A slot that has no such task, or no room for it, has nothing to prove.
pub(super) fn proven_at(slot: &Slot, since: Timestamp, monitor: Duration) -> Option<Timestamp> {
    let is_new = |task: &&Arc<Task>| task.meta.created_at >= since;
    if slot.desired_tasks().filter(is_new).all(|task| task.is_unschedulable()) {
        return Some(Timestamp(0));
    }
    let times = slot.tasks().iter().filter(is_new).filter_map(|task| {
        if task.is_in_service() {
            return task.is_live().then(|| rollout::running_since(task).plus(monitor));
        }
        // A worker may end after each batch, so that not all of its replicas ever run at once.
        (task.status.state == TaskState::Complete && task.final_uptime() >= monitor).then_some(Timestamp(0))
    });
    times.min()
}

/// Returns the changes after which nothing of a revision starts by itself: its pending update or first start never
/// begins, its update pauses, and its job starts no further task. Running tasks and rollbacks continue.
pub fn cancel(view: &View, id: RevisionId, now: Timestamp) -> Vec<Change> {
    let Some(service) = requesting_service(view, id) else { return Vec::new() };
    let revision = view.revision(id).cloned().unwrap_or_else(|| history::latest(view, service, now));
    let is_rolling_back = !service.has_pending_update()
        && service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::RollbackStarted);
    if revision.state == RevisionState::Succeeded || is_rolling_back {
        return Vec::new();
    }
    let mut next = Service::clone(service);
    if let Some(pending) = service.pending_update() {
        next = transition(
            view,
            service,
            Event::Blocked(dependencies::pending_blockers(view, service, pending)),
            now,
        );
    }
    let failed = failure::of_update(view, &next).map(RevisionEvent::Failed);
    let ended = if next.spec.mode.is_job() { RevisionEvent::JobStopped } else { RevisionEvent::Cancelled };
    let state = failed.into_iter().chain([ended]).fold(revision.state.clone(), RevisionState::after);
    let event = match next.pending_update() {
        Some(pending) if pending.has_ended() => None,
        Some(pending) => {
            let mut blockers = pending.blockers.clone();
            blockers.push(dependencies::cancellation(service));
            Some(Event::Blocked(blockers))
        }
        None if next.is_awaiting_dependencies() => Some(Event::Blocked(Vec::new())),
        None => paused_status(view, service, now).map(Event::Progress),
    };
    if let Some(event) = event {
        next = transition(view, &next, event, now);
    }
    if state == revision.state && next == **service {
        return Vec::new();
    }
    // Even an unchanged service is written, since that causes the planning of its tasks.
    vec![Change::Put(Revision { state, ..Revision::clone(&revision) }.into()), Change::Put(next.into())]
}

/// Returns the status of a cancelled update, unless it would not continue anyway.
fn paused_status(view: &View, service: &Service, now: Timestamp) -> Option<UpdateStatus> {
    let status = service.update_status.as_ref();
    let may_continue = match failure::of_update(view, service) {
        Some(failure) => failure.cause == FailureCause::Image,
        None => rollout::has_unfinished_update(view, service),
    };
    may_continue.then(|| UpdateStatus {
        state: UpdateState::Paused,
        started_at: status.and_then(|status| status.started_at).or(Some(now)),
        completed_at: None,
        message: "it was cancelled when its release ended".into(),
        image_error: status.and_then(|status| status.image_error.clone()),
        defaults: service.rollout_defaults(),
    })
}

/// Returns `true` if a deployment has to write an unchanged service again, as a new attempt. A paused update is resumed
/// only if all its replicas are replaced and have recovered, and a job that may still be running is not repeated.
/// A job that has succeeded is repeated if a restore has undone its result.
pub fn needs_retry(view: &View, service: &Service, now: Timestamp) -> bool {
    if let Some(pending) = service.pending_update() {
        return pending.has_failed();
    }
    let failed = view.latest_revision(service.id).map(|it| &it.state).filter(|state| state.is_failure());
    if history::is_unscheduled_job(&service.spec) {
        let may_run = |task: &Arc<Task>| {
            let is_started =
                task.status.state >= TaskState::Starting || task.desired_state == TaskState::Complete;
            is_started && task.may_be_running() && !task.status.state.is_terminal()
        };
        let has_failed = failed.is_some() || dependencies::has_failed(view, service, Condition::Completed);
        return (has_failed || view.is_migration_undone(service))
            && !view.tasks_of_service(service.id).any(may_run);
    }
    let is_paused =
        |state: &RevisionState| matches!(state.cause(), Some(FailureCause::Paused | FailureCause::Unknown));
    failed.is_some_and(|state| !is_paused(state) || has_recovered(view, service, now))
}

/// Returns `true` if all replicas of a service have stayed up for its monitor period.
pub fn has_recovered(view: &View, service: &Service, now: Timestamp) -> bool {
    let mut live = view.tasks_of_service(service.id).filter(|task| task.is_live()).peekable();
    let has_passed_monitor = |task: &Arc<Task>| {
        rollout::monitor_end(task, service, outcome::monitor(service)).is_some_and(|end| end <= now)
    };
    // Replicas that were restarted with the earlier project files say nothing about the new ones.
    !service.is_version_rejected(service.spec_version)
        && view.failed_project_sources(service).is_empty()
        && live.peek().is_some()
        && live.all(has_passed_monitor)
}

fn requesting_service(view: &View, id: RevisionId) -> Option<&Arc<Service>> {
    view.service(id.service).filter(|service| references::requested(view, service) == id)
}
