//! The reasons for which the requested revision of a service fails.

use std::sync::Arc;
use std::time::Duration;

use model::{
    BlockReason, Blocker, Condition, Failure, FailureCause, Mode, Service, Task, TaskId, TaskState,
    Timestamp, UpdateState,
};
use store::View;

use crate::scope::Scope;
use crate::slots::{Slot, Slots};
use crate::{dependencies, global, job};

/// The number of failed tasks of one slot at which a revision fails. A service that needs another one, which starts at
/// the same time, fails a few times first.
pub const FAILURES_MAX: u32 = 5;
/// The uptime below which an exit with 0 is a failure, if the task is restarted only for lack of a restart policy.
const UPTIME_MIN: Duration = Duration::from_secs(5);

/// Returns the failure that the status of an update shows.
pub(super) fn of_update(view: &View, service: &Service) -> Option<Failure> {
    if let Some(pending) = service.pending_update() {
        return of_blockers(&pending.blockers).filter(|_| pending.has_ended());
    }
    let status = service.update_status.as_ref()?;
    let lacks_image = status.state == UpdateState::Completed && status.image_error.is_some();
    let cause = if lacks_image { FailureCause::Image } else { FailureCause::Paused };
    (lacks_image || status.state.is_paused()).then(|| Failure {
        cause,
        message: status.message.clone(),
        task: task_of_update(view, service),
    })
}

/// Returns the last task of an update that has ended unrequested, or else one that does not listen.
pub(super) fn task_of_update(view: &View, service: &Service) -> Option<TaskId> {
    let started_at = service.update_status.as_ref()?.started_at;
    view.tasks_of_service(service.id)
        .filter(|task| task.spec_version == service.spec_version && Some(task.meta.created_at) >= started_at)
        .filter(|task| task.has_ended_unexpectedly() || task.is_awaiting_ports())
        .max_by_key(|task| (task.has_ended_unexpectedly(), task.status.at, task.id))
        .map(|task| task.id)
}

/// Returns the failure of a dependency for which a service waits, even if that may pass.
pub(super) fn of_dependencies(view: &View, service: &Service, now: Timestamp) -> Option<Failure> {
    if let Some(pending) = service.pending_update() {
        return of_blockers(&pending.blockers);
    }
    let mut blockers = dependencies::start_blockers(view, service, now);
    // A first start stops waiting for these.
    if now < dependencies::missing_service_deadline(service) {
        blockers.retain(|blocker| blocker.reason != BlockReason::Missing);
    }
    of_blockers(&blockers)
}

fn of_blockers(blockers: &[Blocker]) -> Option<Failure> {
    let mut failed = blockers.iter().filter(|blocker| blocker.reason.is_failure()).peekable();
    failed.peek()?;
    Some(Failure {
        cause: FailureCause::Dependency,
        message: format!("it {}", Blocker::describe(failed)),
        task: None,
    })
}

/// Returns the failure of a slot that is given up, or has kept failing after `since`.
pub(super) fn of_tasks(
    view: &View,
    service: &Service,
    scope: Scope<'_>,
    since: Timestamp,
) -> Option<Failure> {
    // A restored version may have failed tasks from its first time. A rollback that fails is paused.
    let is_rolling_back =
        service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::RollbackStarted);
    if service.has_pending_update() || is_rolling_back {
        return None;
    }
    if lacks_nodes(view, service) {
        return Some(Failure {
            cause: FailureCause::Tasks,
            message: "no node is eligible".into(),
            task: None,
        });
    }
    let slots = Slots::of(view, service, scope);
    // Only a release needs an outcome before the restart policy of a job gives up.
    let keeps_policy = service.spec.mode.is_job() && !is_in_release(view, service);
    let (message, task) = slots.iter().find_map(|(_, slot)| {
        given_up(view, service, slot).or_else(|| crash_loop(service, slot, since).filter(|_| !keeps_policy))
    })?;
    let cause = if !keeps_policy && is_migration(view, service) {
        FailureCause::JobStopped
    } else {
        FailureCause::Tasks
    };
    Some(Failure { cause, message, task: Some(task) })
}

/// Returns the reason for which a release would fail because of this job, or of a migration that this service waits for.
pub fn job_failure(view: &View, service: &Service) -> Option<String> {
    if !service.is_blocked() {
        return of_run(view, service);
    }
    let names = dependencies::dependencies_in_stack(view, service.id, service.requested_spec());
    let services = names.into_iter().filter_map(|name| view.service_by_name(name));
    services.filter(|job| is_migration(view, job)).find_map(|job| of_run(view, job))
}

fn of_run(view: &View, job: &Service) -> Option<String> {
    if !job.spec.mode.is_job() {
        return None;
    }
    let (message, _) = of_any_slot(view, job)?;
    Some(format!("job {}: {message}", job.spec.name))
}

/// Returns the failure of a slot that is given up or keeps failing, whenever that has begun.
pub(super) fn of_any_slot(view: &View, service: &Service) -> Option<(String, TaskId)> {
    // The tasks of a job that waits may be those of its previous run.
    if service.is_blocked() || service.spec.schedule().is_some() {
        return None;
    }
    let slots = Slots::of(view, service, Scope::All);
    slots.iter().find_map(|(_, slot)| {
        given_up(view, service, slot).or_else(|| crash_loop(service, slot, Timestamp(0)))
    })
}

fn is_in_release(view: &View, service: &Service) -> bool {
    view.unfinished_releases().flat_map(|it| &it.services).any(|it| it.revision.service == service.id)
}

fn given_up(view: &View, service: &Service, slot: &Slot) -> Option<(String, TaskId)> {
    let task = slot.newest().filter(|_| dependencies::is_given_up(view, service, slot))?;
    if task.has_failed() || job::may_have_finished(task) {
        let error = describe_error(task);
        let message = match task.restarts.consecutive.saturating_add(1) {
            1 => format!("its task failed and is not retried ({error})"),
            count => format!("its tasks failed {count} times in a row ({error})"),
        };
        return Some((message, task.id));
    }
    let mode = &service.spec.mode;
    (mode.is_job() || mode.has_slots() && task.status.state.is_unrequested_end())
        .then(|| ("its task was stopped or lost with its node, and is not retried".to_owned(), task.id))
}

/// Names the task too, since only its id leads to its log after the next run of a job.
fn describe_error(task: &Task) -> String {
    format!("{}, in task {}", task.status.err, task.id)
}

fn crash_loop(service: &Service, slot: &Slot, since: Timestamp) -> Option<(String, TaskId)> {
    let mut tasks = slot.newest_of(service.spec_version);
    let (retry, ended) = (tasks.next()?, tasks.next()?);
    let is_job = service.spec.mode.is_job();
    let has_own_limit =
        |policy: &model::RestartPolicy| policy.max_attempts > 0 && policy.finite_window().is_none();
    if is_job && service.spec.task.restart.as_ref().is_some_and(has_own_limit) {
        return None;
    }
    let count = if is_job { retry.restarts.total } else { retry.restarts.consecutive };
    // An earlier task has not had the correction, such as new credentials, even if its end is recorded later.
    if count < FAILURES_MAX || retry.status.state >= TaskState::Running || ended.meta.created_at < since {
        return None;
    }
    if ended.has_failed() {
        return Some((
            format!("its tasks failed {count} times in a row ({})", describe_error(ended)),
            ended.id,
        ));
    }
    let is_restarted_by_default =
        !is_job && service.spec.task.restart.is_none() && ended.status.state == TaskState::Complete;
    (is_restarted_by_default && ended.final_uptime() < UPTIME_MIN)
        .then(|| (format!("its tasks exited with 0 and were restarted {count} times"), ended.id))
}

/// Returns the failure of a revision that is replaced after one of its tasks has failed.
pub(super) fn of_any_task(view: &View, service: &Service) -> Option<Failure> {
    let has_failed =
        |task: &&Arc<Task>| task.spec_version == service.requested_version() && task.has_failed();
    let task = view.tasks_of_service(service.id).find(has_failed)?;
    Some(Failure {
        cause: FailureCause::Tasks,
        message: format!("its task failed ({})", describe_error(task)),
        task: Some(task.id),
    })
}

/// Returns `true` for a global job that has no task, and no node for one.
pub(super) fn lacks_nodes(view: &View, job: &Service) -> bool {
    job.spec.mode == Mode::GlobalJob
        && view.tasks_of_service(job.id).all(|task| task.spec_version != job.spec_version)
        && global::eligible_nodes(view, job).is_empty()
}

/// Returns `true` for a job on whose completion another service depends.
pub(super) fn is_migration(view: &View, job: &Service) -> bool {
    let mut all = view.services().flat_map(|it| &it.requested_spec().labels.extensions().dependencies);
    job.spec.mode.is_job()
        && all
            .any(|it| it.condition == Condition::Completed && it.service.eq_ignore_ascii_case(&job.spec.name))
}
