//! Restarts: replaces tasks that have ended or whose node is lost.

use std::sync::Arc;
use std::time::Duration;

use model::{RestartCondition, RestartPolicy, StopCause, Task, TaskState, UpdateState};
use store::View;

use crate::service_plan::ServicePlan;
use crate::slots::Slot;
use crate::{delayed_start, displacement, job, node_loss, rollout};

/// Shuts down tasks that have ended or whose node is lost, and creates replacements in the same slots if the restart
/// policy allows it.
///
/// The replacement of a task on a lost node starts immediately, since the old one cannot be stopped. Others start
/// after the restart delay, when the old task has stopped.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    stop_retries_beside_ended_tasks(service_plan);
    let desired_tasks = service_plan.slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    let ended: Vec<Arc<Task>> =
        desired_tasks.filter(|task| needs_replacement(service_plan.view(), task)).cloned().collect();
    for task in ended {
        replace(service_plan, &task);
    }
}

/// Stops the attempts of a paused or unproven update in slots whose old task has ended or has to move, so that the old version is restarted. With
/// both versions restarting in one slot, neither would have a restart delay.
fn stop_retries_beside_ended_tasks(service_plan: &mut ServicePlan<'_, '_>) {
    let state = service_plan.service.update_status.as_ref().map(|status| status.state);
    if state != Some(UpdateState::Paused) && service_plan.protected_version().is_none() {
        return;
    }
    let (view, version) = (service_plan.view(), service_plan.service.spec_version);
    let slots = service_plan.slots.iter().map(|(_, slot)| slot).filter(|slot| {
        let mut old = slot.desired_tasks().filter(|task| task.spec_version != version);
        let lacks_place =
            state == Some(UpdateState::Paused) && slot.desired_tasks().any(|task| task.is_unschedulable());
        // A version that keeps crashing must not interrupt the update that fixes it.
        old.any(|task| {
            (needs_replacement(view, task) || lacks_place && service_plan.evictions.contains_key(&task.id))
                && !(service_plan.service.is_updating() && task.has_ended_by_itself())
                && can_restart(view, slot, task)
        })
    });
    // Without a request check, a ready task of a running update is as good as a restarted old one.
    let keeps_ready =
        service_plan.service.is_updating() && !rollout::has_request_check(view, &service_plan.service);
    let is_retry = |task: &&Arc<Task>| task.spec_version == version && !(keeps_ready && task.is_ready());
    let retries = slots.flat_map(Slot::desired_tasks).filter(is_retry);
    for task in retries.cloned().collect::<Vec<_>>() {
        service_plan.stop(&task);
    }
}

/// Returns `true` if the restart policy of the task's spec allows another task. Only an end for a cause of the task's own
/// needs an attempt.
pub(crate) fn can_restart(view: &View, slot: &Slot, task: &Task) -> bool {
    if task.is_stopped_for(StopCause::Abandoned)
        || job::is_stopped_by_user(task)
        || view.service(task.service).is_some_and(|service| job::is_cancelled(view, service))
    {
        return false;
    }
    let policy = policy_of(view, task);
    match policy.condition {
        RestartCondition::None => return false,
        RestartCondition::OnFailure if task.status.state == TaskState::Complete => return false,
        RestartCondition::OnFailure | RestartCondition::Any => {}
    }
    policy.max_attempts == 0
        || !uses_attempt(slot, task)
        || restart_count(view, slot, task, &policy) < policy.max_attempts
}

/// Returns the earlier tasks that [`can_restart`] needs to decide whether the attempts of this one are used up.
pub(crate) fn counted_attempts<'a>(
    view: &View,
    slot: &'a Slot,
    task: &'a Task,
) -> impl Iterator<Item = &'a Arc<Task>> {
    let limit = usize::try_from(policy_of(view, task).max_attempts).unwrap_or(usize::MAX);
    let moved = displacement::moved_predecessor(slot, task).filter(|_| limit > 0);
    attempts(slot, task).take(limit).flat_map(|(restart, old)| [restart, old]).chain(moved)
}

fn uses_attempt(slot: &Slot, task: &Task) -> bool {
    task.has_ended_by_itself() && !displacement::is_displaced(slot, task)
}

/// Returns the restarts of a version or a run that have led to this task and count as attempts, newest first. Each comes
/// with the task that it has replaced.
fn attempts<'a>(slot: &'a Slot, task: &'a Task) -> impl Iterator<Item = (&'a Arc<Task>, &'a Arc<Task>)> {
    let restarts = slot.tasks().iter().skip_while(|other| other.id != task.id).zip(slot.before(task.id));
    restarts
        .take_while(|(_, old)| {
            old.run == task.run && (task.run.is_some() || old.spec_version == task.spec_version)
        })
        .filter(|(_, old)| uses_attempt(slot, old))
}

/// Returns the restart policy of the task's spec.
pub(crate) fn policy_of(view: &View, task: &Task) -> RestartPolicy {
    let policy =
        view.template(task.template_id()).and_then(|spec| spec.task.restart.clone()).unwrap_or_default();
    let is_job = view.service(task.service).is_some_and(|service| service.spec.mode.is_job());
    // The run of a scheduled job outlasts updates, and ends after a stated number of attempts.
    let policy = match view.service(task.service).filter(|_| task.run.is_some()) {
        Some(job) => RestartPolicy { window: None, ..job.spec.task.restart.clone().unwrap_or_default() },
        None => policy,
    };
    match policy.condition {
        // Clients send `on-failure` by default, so that only a number of attempts shows that a repetition is wanted.
        _ if (task.run.is_some() || job::may_have_finished(task)) && policy.max_attempts == 0 => {
            RestartPolicy { condition: RestartCondition::None, ..policy }
        }
        // A completed job is not restarted.
        RestartCondition::Any if is_job => RestartPolicy { condition: RestartCondition::OnFailure, ..policy },
        RestartCondition::Any | RestartCondition::OnFailure | RestartCondition::None => policy,
    }
}

/// Returns `true` if the task has ended or its node is lost.
pub(crate) fn needs_replacement(view: &View, task: &Task) -> bool {
    task.status.state.is_terminal() || node_loss::is_lost(view, task)
}

fn replace(service_plan: &mut ServicePlan<'_, '_>, task: &Task) {
    let key = service_plan.slots.key_of(task);
    let slot = service_plan.slots.get(key).expect("the task is in this slot");
    let is_lost = node_loss::is_lost(service_plan.view(), task);
    if !is_lost && task.desired_state == TaskState::Ready {
        // The task ended during its own delay. Waiting for the end of that delay prevents a busy loop of immediate
        // rejections.
        let delay_end = delayed_start::delay_end(service_plan.view(), slot, task);
        if delay_end > service_plan.env.now {
            service_plan.wake_slot_at(key, delay_end);
            return;
        }
    }
    let is_due =
        needs_slot_replacement(service_plan, slot, task) && can_restart(service_plan.view(), slot, task);
    let starts_at_once = is_lost
        && delayed_start::awaited_predecessor(service_plan.view(), &service_plan.service, slot, task)
            .is_none();
    displacement::record(service_plan, task);
    service_plan.stop(task);
    if is_due {
        service_plan.create(key, if starts_at_once { TaskState::Running } else { TaskState::Ready });
    }
}

/// Returns `true` if the slot needs a replacement for this task. During a start-first update, the old task is
/// sufficient while it is active, but a failed task of the current version is retried beside it.
fn needs_slot_replacement(service_plan: &ServicePlan<'_, '_>, slot: &Slot, task: &Task) -> bool {
    let is_current = |task: &Task| task.spec_version == service_plan.service.spec_version;
    let can_stay = |other: &Task| {
        !needs_replacement(service_plan.view(), other) && !service_plan.evictions.contains_key(&other.id)
    };
    let mut other_tasks = slot.desired_tasks().filter(|other| other.id != task.id && can_stay(other));
    other_tasks.all(|other| !is_current(other) && is_current(task))
}

/// Returns the number of restarts of this version in the slot, within the policy's window before the task ended.
///
/// Restart delays are not part of the window. Otherwise a window that is shorter than the delays of all attempts could
/// never contain them, and a task that always fails would restart forever.
fn restart_count(view: &View, slot: &Slot, task: &Task, policy: &RestartPolicy) -> u64 {
    // A task can be rejected before its own delay is over.
    let end = task.status.at.max(delayed_start::delay_end(view, slot, task));
    let mut delays = Duration::ZERO;
    let restarts = attempts(slot, task).filter(|(restart, old)| {
        delays = delays.saturating_add(delayed_start::restart_delay(view, old, restart));
        let age = end.duration_since(restart.meta.created_at).saturating_sub(delays);
        policy.finite_window().is_none_or(|window| age < window)
    });
    restarts.count() as u64
}
