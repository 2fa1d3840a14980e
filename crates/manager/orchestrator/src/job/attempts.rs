//! The tasks of a run: one per slot, and further attempts as the restart policy allows.
//!
//! No attempt starts while the one before may still run, unless its node has been down for [`Timing::JOB_LOSS_TIMEOUT`].
//!
//! A task may start only after its node has prepared it. Until then it can be replaced without the risk that the command
//! runs twice, so that no run is lost to a node that has just failed, such as the former leader.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{StopCause, StopRequest, Task, TaskId, TaskState, Timestamp};
use store::{Draft, ServiceExtent, Touched, View};
use timing::Timing;

use super::desired_slots::DesiredSlots;
use crate::eviction::{self, Reason};
use crate::service_plan::{POLL_INTERVAL, ServicePlan};
use crate::slots::{Slot, SlotKey};
use crate::{delayed_start, dependencies, graceful_drain, node_loss, restart};

/// The next step of a task that should run.
enum Step {
    Keep,
    WaitUntil(Timestamp),
    /// It starts once the tasks before it have stopped.
    Start,
    Stop,
    /// It is stopped, and not repeated.
    Abandon,
    /// It is removed, and does not count as an attempt.
    Withdraw,
}

/// Creates, starts and stops the tasks of a run. Returns the number of slots that are in progress.
pub(crate) fn plan(
    run: &mut ServicePlan<'_, '_>,
    desired: &DesiredSlots,
    excess_tasks: &BTreeSet<TaskId>,
) -> usize {
    run.evictions = eviction::find_evictions(run.view(), &run.service, &run.slots, excess_tasks);
    // Two versions of a migration must not overlap, nor two runs.
    let tasks = run.view().tasks_of_service(run.service.id).filter(|task| !task.status.state.is_terminal());
    let earlier: Vec<_> = tasks
        .filter(|task| task.desired_state == TaskState::Remove || task.run != run.run)
        .cloned()
        .collect();
    let mut active_count = 0;
    for key in run.slots.keys() {
        plan_slot(run, key, desired, &earlier);
        let tasks = run.slots.get(key).map_or(&[][..], Slot::tasks);
        let is_desired = run.slots.get(key).is_some_and(|slot| slot.desired_tasks().next().is_some());
        active_count += usize::from(is_desired || !have_stopped(run.draft, tasks, run.env.now));
    }
    let next = desired.next(active_count, |key| run.slots.get(*key).is_none());
    next.iter().for_each(|key| run.create(*key, TaskState::Ready));
    active_count + next.len()
}

fn plan_slot(run: &mut ServicePlan<'_, '_>, key: SlotKey, desired: &DesiredSlots, earlier: &[Arc<Task>]) {
    let tasks: Vec<Arc<Task>> =
        run.slots.get(key).into_iter().flat_map(Slot::desired_tasks).cloned().collect();
    for task in &tasks {
        let slot = run.slots.get(key).expect("the task is in this slot");
        let step = match is_unstarted(task) {
            true if desired.contains(key) && !slot.has_completed() => unstarted_step(run, slot, task),
            true => Step::Withdraw,
            false => started_step(run, slot, task),
        };
        match step {
            Step::Keep => {}
            Step::WaitUntil(time) => run.wake_at(time),
            Step::Start => start(run, task, earlier),
            Step::Stop => run.stop_for(task, StopCause::Cluster),
            Step::Abandon => abandon(run, task),
            Step::Withdraw => run.slots.remove_task(run.draft, task),
        }
    }
    // The slot of a node is continued when that node is available again.
    let is_open = desired.contains(key) && (!tasks.is_empty() || matches!(key, SlotKey::Node(_)));
    if is_open && run.slots.get(key).is_some_and(|slot| needs_attempt(run.view(), slot)) {
        run.create(key, TaskState::Ready);
    }
}

/// Starts a task once those before it in its slot, and the `earlier` ones of other versions and runs, have stopped.
fn start(run: &mut ServicePlan<'_, '_>, task: &Task, earlier: &[Arc<Task>]) {
    let before = run.slots.get(run.slots.key_of(task)).map_or(&[][..], |slot| slot.before(task.id));
    if !have_stopped(run.draft, earlier, run.env.now) || !have_stopped(run.draft, before, run.env.now) {
        return;
    }
    // Its node was lost while it was stopping.
    let lost = before.first().filter(|old| old.may_be_running() && !old.is_stopped_for(StopCause::Withdrawn));
    match lost.filter(|old| is_awaited(run.view(), old)).cloned() {
        Some(old) => {
            run.slots.remove_task(run.draft, task);
            abandon(run, &old);
        }
        None => run.start(task),
    }
}

fn is_awaited(view: &View, task: &Task) -> bool {
    task.run.is_none() && dependencies::is_awaited(view, task.service)
}

fn abandon(run: &mut ServicePlan<'_, '_>, task: &Task) {
    run.stop(task);
    run.slots.edit(run.draft, task, |task| {
        task.stop_request =
            Some(StopRequest { cause: StopCause::Abandoned, is_provisional: task.has_provisional_stop() });
    });
}

fn unstarted_step(run: &ServicePlan<'_, '_>, slot: &Slot, task: &Task) -> Step {
    // An update may correct whatever keeps the task from starting.
    if task.spec_version != run.service.spec_version
        || restart::needs_replacement(run.view(), task)
        || run.evictions.contains_key(&task.id)
    {
        return Step::Withdraw;
    }
    if task.status.state < TaskState::Ready || run.service.is_awaiting_dependencies() {
        return Step::Keep;
    }
    if dependencies::interrupted_dependency(run.view(), &run.service).is_some() {
        return Step::WaitUntil(run.env.now.plus(POLL_INTERVAL));
    }
    step_at(run, delayed_start::delay_end(run.view(), slot, task), Step::Start)
}

/// Returns the step of a task that may have started, or has failed before that.
fn started_step(run: &ServicePlan<'_, '_>, slot: &Slot, task: &Task) -> Step {
    let view = run.view();
    if let Some(time) = loss_deadline(view, task).filter(|_| task.may_be_running() || task.is_live()) {
        return step_at(run, time, if is_awaited(view, task) { Step::Abandon } else { Step::Stop });
    }
    if task.status.state.is_terminal() {
        // A task that is rejected during its own delay would otherwise be replaced in a busy loop.
        let is_delayed = task.desired_state == TaskState::Ready;
        return if is_delayed {
            step_at(run, delayed_start::delay_end(view, slot, task), Step::Stop)
        } else {
            Step::Stop
        };
    }
    let must_stop = match run.evictions.get(&task.id) {
        Some(Reason::Overcommitted) => true,
        Some(Reason::Drained) => !graceful_drain::is_draining(view, task),
        // The next run takes another node.
        Some(Reason::ConstraintViolated) => task.run.is_none(),
        Some(Reason::AddressRequested) | None => false,
    };
    // A task on a lost node may complete after its replacement has started.
    if must_stop || slot.has_completed() { Step::Stop } else { Step::Keep }
}

fn step_at(run: &ServicePlan<'_, '_>, time: Timestamp, step: Step) -> Step {
    if time > run.env.now { Step::WaitUntil(time) } else { step }
}

fn needs_attempt(view: &View, slot: &Slot) -> bool {
    slot.desired_tasks().next().is_none()
        && !slot.has_completed()
        && slot.newest().is_some_and(|last| {
            !scheduler::has_returned(view, last) && restart::can_restart(view, slot, last)
        })
}

/// Returns `true` if the task waits for the permission to start, so that its command has certainly not run.
pub(crate) fn is_unstarted(task: &Task) -> bool {
    // A prepared container is lost when its host restarts.
    let has_lost_container = task.status.state == TaskState::Failed && task.status.container.is_some();
    task.desired_state == TaskState::Ready && (!task.has_ended_by_itself() || has_lost_container)
}

/// Returns `true` if none of these tasks runs or will, as far as can be known. Schedules a pass if that is a matter of time.
pub(crate) fn have_stopped(draft: &mut Draft, tasks: &[Arc<Task>], now: Timestamp) -> bool {
    tasks.iter().all(|task| {
        if task.status.state.is_terminal() || task.is_stopped_for(StopCause::Withdrawn) {
            return true;
        }
        if task.status.state < TaskState::Assigned || task.is_live() {
            return !task.is_live();
        }
        let Some(time) = loss_deadline(draft.view(), task) else { return false };
        if time > now {
            draft.wake_at(time, Touched::for_service(task.service, ServiceExtent::Whole));
        }
        time <= now
    })
}

/// Returns the time at which a task is given up, if its node is down or was removed.
fn loss_deadline(view: &View, task: &Task) -> Option<Timestamp> {
    let node = view.node(task.node?);
    let deadline = node.map_or(Timestamp(0), |node| node.meta.updated_at.plus(Timing::JOB_LOSS_TIMEOUT));
    node_loss::is_lost(view, task).then_some(deadline)
}
