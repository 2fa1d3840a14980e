//! Whether the latest spec of a service works.

use std::sync::Arc;
use std::time::Duration;

use model::{Mode, RevisionOutcome, Service, Task, TaskState, Timestamp, UpdateState};
use store::View;

/// The default of `UpdateConfig::monitor`.
const MONITOR_DEFAULT: Duration = Duration::from_secs(5);
/// The number of ready tasks that are examined, so that the start of a large service takes linear time.
const EXAMINED_TASKS_MAX: usize = 16;

pub(crate) fn evaluate(view: &View, service: &Service, now: Timestamp) -> RevisionOutcome {
    let is_paused = service.pending.is_none() && update_state(service).is_some_and(UpdateState::is_paused);
    let has_failed = |task: &Arc<Task>| matches!(task.status.state, TaskState::Failed | TaskState::Rejected);
    if succeeds_at(view, service, now).is_some_and(|time| time <= now) {
        RevisionOutcome::Succeeded
    } else if is_paused || tasks(view, service).any(has_failed) {
        RevisionOutcome::Failed
    } else {
        RevisionOutcome::Pending
    }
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
        Mode::Replicated { replicas: 0 } => Some(now),
        Mode::Global if view.tasks_of_service(service.id).next().is_none() => Some(now),
        Mode::ReplicatedJob { total_completions, .. } => has_completed(total_completions).then_some(now),
        Mode::GlobalJob => has_completed(1).then_some(now),
        Mode::Replicated { .. } | Mode::Global => {
            monitored_until(view, service).or_else(|| has_completed(1).then_some(now))
        }
    }
}

/// Returns the time at which the first ready task has run for the monitor period.
fn monitored_until(view: &View, service: &Service) -> Option<Timestamp> {
    let config = if is_rolled_back(service) { &service.spec.rollback } else { &service.spec.update };
    let monitor = config.as_ref().and_then(|config| config.monitor).unwrap_or(MONITOR_DEFAULT);
    let ready =
        tasks(view, service).filter(|task| task.is_live() && task.is_ready()).take(EXAMINED_TASKS_MAX);
    ready.map(|task| task.running_since.unwrap_or(task.status.at).plus(monitor)).min()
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
