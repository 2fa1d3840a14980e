//! The active run of a scheduled job: its deadline, its time limit and its result.

use std::sync::Arc;

use model::{Mode, Run, RunState, SkipReason, StopCause, StopReason, Task, TaskState};
use store::View;

use super::JobPlan;
use crate::global;
use crate::job::attempts;
use crate::job::desired_slots::DesiredSlots;
use crate::node_loss::{self, NodeLoss};
use crate::service_plan::ServicePlan;
use crate::slots::Slots;

/// Advances an active run, which finishes when it needs no further tasks and all have stopped.
pub(super) fn advance(job: &mut JobPlan<'_, '_>, run: &mut Run) {
    let tasks = job.tasks_of(run);
    if tasks.iter().all(|task| attempts::is_unstarted(task)) && job.is_late(run) {
        tasks.iter().for_each(|task| job.stop(task, TaskState::Remove));
        (run.state, run.started_at) = (RunState::Skipped(SkipReason::Deadline), None);
        return;
    }
    let limit = run.started_at.zip(job.schedule.time_limit).map(|(start, limit)| start.plus(limit));
    if run.state == RunState::Running && limit.is_some_and(|limit| job.wait_until(limit)) {
        run.state = RunState::Stopping(StopReason::TimeLimit);
    }
    if run.state == RunState::Running {
        let desired =
            DesiredSlots::of(job.service, || global::nodes_of_run(job.draft.view(), job.service, run));
        let mut service_plan = ServicePlan::of_run(job.draft, Arc::clone(job.service), run.number, job.env);
        if attempts::plan(&mut service_plan, &desired, job.excess_tasks) > 0 {
            return;
        }
    } else {
        tasks.iter().filter(|task| !task.is_completed()).for_each(|task| job.stop(task, TaskState::Shutdown));
    }
    let tasks = job.tasks_of(run);
    if attempts::have_stopped(job.draft, &tasks, job.env.now) {
        finish(job, run);
    }
}

fn finish(job: &JobPlan<'_, '_>, run: &mut Run) {
    let (slots, now) = (Slots::of_run(job.draft.view(), job.service, run.number), job.env.now);
    let end = |task: &Task| if task.status.state.is_terminal() { task.status.at.min(now) } else { now };
    run.finished_at =
        slots.iter().flat_map(|(_, slot)| slot.tasks()).map(|task| end(task)).max().max(run.started_at);

    let failed = slots.iter().find(|(_, slot)| !slot.has_completed()).and_then(|(_, slot)| {
        slot.tasks().iter().find(|task| !task.is_stopped_for(StopCause::Withdrawn)).or(slot.newest())
    });
    let required = match job.service.spec.mode {
        Mode::ReplicatedJob { total_completions, .. } => total_completions,
        Mode::GlobalJob | Mode::Global | Mode::Replicated { .. } => 1,
    };
    // The tasks may have completed just before they were to be stopped.
    if failed.is_none() && slots.iter().count() as u64 >= required {
        (run.state, run.exit_code) = (RunState::Completed, Some(0));
        return;
    }
    run.exit_code = failed.and_then(|task| exit_code(task));
    if let RunState::Stopping(reason) = run.state {
        run.state = RunState::Stopped(reason);
        run.error = failed.map(|task| task.status.err.to_string()).unwrap_or_default();
    } else {
        run.state = RunState::Failed;
        run.error = match failed {
            Some(task) => failure_of(job.draft.view(), task),
            None => "no available node matches the constraints".to_owned(),
        };
    }
}

/// A container that never started has the exit status 0, which would read as a success.
fn exit_code(task: &Task) -> Option<i32> {
    Some(task.status.container?.exit_code).filter(|code| task.status.state.is_terminal() && *code != 0)
}

fn failure_of(view: &View, task: &Task) -> String {
    if task.status.state.is_terminal() && !task.status.err.is_empty() {
        return task.status.err.to_string();
    }
    let Some(node) = task.node.and_then(|node| view.node(node)).map(|node| node.name()) else {
        return "its node was removed, and the result is unknown".to_owned();
    };
    match node_loss::loss_of(view, task) {
        Some(NodeLoss::Gone) => format!("node {node} went down, and the result is unknown"),
        Some(NodeLoss::Drained) => format!("node {node} was drained"),
        None => format!("its task on node {node} was stopped"),
    }
}
