//! Whether the latest spec of a service works.

use std::sync::Arc;
use std::time::Duration;

use model::{
    Condition, Mode, PendingUpdate, RevisionOutcome, Service, Task, TaskState, Timestamp, UpdateState,
};
use store::{Env, View};

use crate::dependencies;

/// The default of `UpdateConfig::monitor`.
const MONITOR_DEFAULT: Duration = Duration::from_secs(5);
/// The number of ready tasks that are examined, so that the start of a large service takes linear time.
const EXAMINED_TASKS_MAX: usize = 16;

pub(crate) fn evaluate(view: &View, service: &Service, now: Timestamp) -> RevisionOutcome {
    let is_paused = match &service.pending {
        Some(pending) => pending.has_failed() || has_awaited_failure(view, pending),
        None => update_state(service).is_some_and(UpdateState::is_paused),
    };
    let is_given_up = || {
        service.spec.mode.is_job()
            && service.pending.is_none()
            && dependencies::has_failed(view, service, Condition::Completed)
    };
    if succeeds_at(view, service, now).is_some_and(|time| time <= now) {
        RevisionOutcome::Succeeded
    } else if is_paused || tasks(view, service).any(|task| task.has_failed()) || is_given_up() {
        RevisionOutcome::Failed
    } else {
        RevisionOutcome::Pending
    }
}

/// Returns `true` if an update was written for a revision of a dependency that has ended as a failure. Its blockers no
/// longer show that once the next deployment has written the dependency.
fn has_awaited_failure(view: &View, pending: &PendingUpdate) -> bool {
    let dependencies = pending.blockers.iter().filter_map(|blocker| view.service_by_name(&blocker.service));
    dependencies
        .filter_map(|service| view.revisions_of_service(service.id).rfind(|it| it.at <= pending.since))
        .any(|revision| revision.outcome == RevisionOutcome::Failed)
}

/// Returns the time from which the spec counts as a success, unless a task changes before.
pub(crate) fn succeeds_at(view: &View, service: &Service, now: Timestamp) -> Option<Timestamp> {
    let spec = &service.spec;
    if service.pending.is_some() || service.is_rolling_out() {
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
        Mode::GlobalJob => has_completed(1).then_some(now),
        Mode::Replicated { .. } | Mode::Global => {
            monitor_ends(view, service).map(|(_, end)| end).min().or_else(|| has_completed(1).then_some(now))
        }
    }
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
    let config = if is_rolled_back(service) { &service.spec.rollback } else { &service.spec.update };
    let monitor = config.as_ref().and_then(|config| config.monitor).unwrap_or(MONITOR_DEFAULT);
    let ready =
        tasks(view, service).filter(|task| task.is_live() && task.is_ready()).take(EXAMINED_TASKS_MAX);
    ready.map(move |task| (task, task.running_since.unwrap_or(task.status.at).plus(monitor)))
}

/// Returns `true` if a rollback has led to the spec.
pub(crate) fn is_rolled_back(service: &Service) -> bool {
    use UpdateState::{RollbackCompleted, RollbackPaused, RollbackStarted};
    matches!(update_state(service), Some(RollbackStarted | RollbackPaused | RollbackCompleted))
}

fn update_state(service: &Service) -> Option<UpdateState> {
    service.update_status.as_ref().map(|status| status.state)
}

fn tasks<'a>(view: &'a View, service: &'a Service) -> impl Iterator<Item = &'a Arc<Task>> {
    view.tasks_of_service(service.id).filter(|task| task.spec_version == service.requested_version())
}
