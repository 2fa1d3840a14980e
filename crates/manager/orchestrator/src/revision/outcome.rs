//! The events that the tasks and the update of a service cause for its requested revision.

use std::sync::Arc;
use std::time::Duration;

use model::{
    Failure, FailureCause, Mode, Revision, RevisionEvent, RevisionState, Service, Task, TaskState, Timestamp,
    UpdateState,
};
use store::{Env, View};

use crate::revision::{failure, history};
use crate::scope::Scope;
use crate::{readiness, rollout};

/// The number of ready tasks that are examined, so that the start of a large service takes linear time.
const EXAMINED_TASKS_MAX: usize = 16;
/// The time for which first replicas may listen only elsewhere. A program may begin with a loopback address or a port for
/// metrics while it initializes.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the state that the requested revision of a service has reached. Failed tasks are looked for in `scope`.
pub(super) fn next_state(
    view: &View,
    service: &Service,
    revision: &Revision,
    scope: Scope<'_>,
    now: Timestamp,
) -> RevisionState {
    let (state, is_job) = (revision.state.clone(), history::is_unscheduled_job(&service.spec));
    let has_succeeded = || succeeds_at(view, service, now).is_some_and(|time| time <= now);
    let event = if state.is_final() {
        (is_job && state.is_failure() && has_succeeded()).then_some(RevisionEvent::JobCompleted)
    } else if let Some(failure) = failure::of_update(view, service) {
        Some(RevisionEvent::Failed(failure))
    } else if has_succeeded() {
        Some(RevisionEvent::Succeeded)
    } else if let Some(failure) = failure::of_tasks(view, service, scope, revision.at) {
        Some(RevisionEvent::Failed(failure))
    } else if let Some((_, failure)) = unreachable_failure(view, service).filter(|(time, _)| *time <= now) {
        Some(RevisionEvent::Failed(failure))
    } else {
        (!service.is_blocked()).then_some(RevisionEvent::Started)
    };
    event.into_iter().fold(state, RevisionState::after)
}

/// Returns the failure of a new service with a replica that no client can reach, and the time from which it counts.
/// An update judges only the ports that its predecessor has served.
pub(super) fn unreachable_failure(view: &View, service: &Service) -> Option<(Timestamp, Failure)> {
    if service.has_pending_update()
        || service.is_rolling_out()
        || service.spec.mode.is_job()
        || has_ever_succeeded(view, service)
    {
        return None;
    }
    let running = tasks(view, service).filter(|task| task.is_live() && task.is_in_service());
    running.take(EXAMINED_TASKS_MAX).find_map(|task| {
        let message = format!("task {} {}", task.id, readiness::listens_elsewhere(&service.spec, task)?);
        let failure = Failure { cause: FailureCause::Tasks, message, task: Some(task.id) };
        Some((rollout::running_since(task).plus(UNREACHABLE_TIMEOUT), failure))
    })
}

fn has_ever_succeeded(view: &View, service: &Service) -> bool {
    view.revisions_of_service(service.id).any(|revision| revision.state == RevisionState::Succeeded)
}

/// Returns the time from which the spec counts as a success, unless a task changes before.
pub(crate) fn succeeds_at(view: &View, service: &Service, now: Timestamp) -> Option<Timestamp> {
    let spec = &service.spec;
    if service.has_pending_update() || service.is_rolling_out() {
        return None;
    }
    let is_complete = |task: &&Arc<Task>| task.status.state == TaskState::Complete;
    let has_completed = |count: u64| {
        !tasks(view, service).any(|task| task.is_live())
            && tasks(view, service).filter(is_complete).count() as u64 >= count
    };
    match spec.mode {
        _ if spec.schedule().is_some() => Some(now),
        Mode::Replicated { replicas: 0 } | Mode::ReplicatedJob { total_completions: 0, .. } => {
            // Stopping a version by hand does not show that it works.
            let is_scaled = view.latest_revision(service.id).is_some_and(|it| it.spec.mode != spec.mode);
            (!is_scaled || spec.autoscale_bounds().is_some()).then_some(now)
        }
        Mode::Global if view.tasks_of_service(service.id).next().is_none() => Some(now),
        Mode::ReplicatedJob { total_completions, .. } => has_completed(total_completions).then_some(now),
        Mode::GlobalJob if failure::lacks_nodes(view, service) => {
            (!failure::is_migration(view, service)).then_some(now)
        }
        Mode::GlobalJob => has_completed(1).then_some(now),
        Mode::Replicated { .. } | Mode::Global => {
            match monitor_ends(view, service).map(|(_, end)| end).min() {
                Some(end) if end <= now && service.update_status.is_none() => recovers_at(view, service, end),
                Some(end) => Some(end),
                None => has_completed(1).then_some(now),
            }
        }
    }
}

/// Returns the time, not before `earliest`, at which the replacements of failed tasks will have passed the monitor period.
fn recovers_at(view: &View, service: &Service, earliest: Timestamp) -> Option<Timestamp> {
    tasks(view, service)
        .filter(|task| task.is_live() && task.restarts.consecutive > 0)
        .filter(|task| view.tasks_of_slot(service.id, task.slot).any(|ended| ended.has_failed()))
        .try_fold(earliest, |latest, task| Some(latest.max(monitor_end(service, task)?)))
}

/// Returns `true` if tasks seem to have run for the monitor period, but only on nodes that fell silent before its end.
pub(crate) fn is_stale(view: &View, service: &Service, env: &Env<'_>) -> bool {
    let mut passed = monitor_ends(view, service).filter(|(_, end)| *end <= env.now).peekable();
    passed.peek().is_some() && passed.all(|(task, end)| env.is_stale(task, end))
}

/// Returns ready tasks, each with the end of its monitor period.
fn monitor_ends<'a>(
    view: &'a View,
    service: &'a Service,
) -> impl Iterator<Item = (&'a Arc<Task>, Timestamp)> {
    let counts = move |task: &&Arc<Task>| {
        has_ever_succeeded(view, service) || readiness::listens_elsewhere(&service.spec, task).is_none()
    };
    tasks(view, service)
        .filter(counts)
        .filter_map(|task| Some((task, monitor_end(service, task)?)))
        .take(EXAMINED_TASKS_MAX)
}

pub(super) fn monitor_end(service: &Service, task: &Task) -> Option<Timestamp> {
    rollout::monitor_end(task, service, monitor(service))
}

/// Returns the monitor period of the update or rollback that has led to the spec in effect.
pub(super) fn monitor(service: &Service) -> Duration {
    let is_rolled_back =
        service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::RollbackCompleted);
    if is_rolled_back { service.spec.rollback_policy(None).monitor } else { service.rollout_policy().monitor }
}

fn tasks<'a>(view: &'a View, service: &'a Service) -> impl Iterator<Item = &'a Arc<Task>> {
    view.tasks_of_service(service.id).filter(|task| task.spec_version == service.requested_version())
}
