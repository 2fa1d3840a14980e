//! The active run of a scheduled job: its deadline, its time limit and its result.

use model::{Mode, Run, RunState, SkipReason, StopReason, Task, TaskState};
use store::View;

use super::{JobPlan, attempts, is_stopped, is_unstarted};
use crate::node_loss::{self, NodeLoss};

/// Advances an active run, which finishes when it needs no further tasks and all have stopped.
pub(super) fn advance(job: &mut JobPlan<'_, '_>, run: &mut Run) {
    let tasks = job.tasks_of(run);
    if tasks.iter().all(|task| is_unstarted(task)) && job.is_late(run) {
        tasks.iter().for_each(|task| job.advance(task, TaskState::Remove));
        (run.state, run.started_at) = (RunState::Skipped(SkipReason::Deadline), None);
        return;
    }
    let limit = run.started_at.zip(job.schedule.time_limit).map(|(start, limit)| start.plus(limit));
    if run.state == RunState::Running && limit.is_some_and(|limit| job.wait_until(limit)) {
        run.state = RunState::Stopping(StopReason::TimeLimit);
    }
    if run.state == RunState::Running {
        if attempts::plan(job, run) > 0 {
            return;
        }
    } else {
        tasks
            .iter()
            .filter(|task| !task.is_completed())
            .for_each(|task| job.advance(task, TaskState::Shutdown));
    }
    if job.tasks_of(run).iter().all(|task| is_stopped(job.draft.view(), task)) {
        finish(job, run);
    }
}

fn finish(job: &JobPlan<'_, '_>, run: &mut Run) {
    let (slots, now) = (attempts::by_slot(job, run), job.env.now);
    let end = |task: &Task| if task.status.state.is_terminal() { task.status.at.min(now) } else { now };
    run.finished_at = slots.values().flatten().map(|task| end(task)).max().max(run.started_at);

    let failed = slots.values().find(|tasks| !attempts::has_completed(tasks)).and_then(|tasks| tasks.last());
    let required = match job.service.spec.mode {
        Mode::ReplicatedJob { total_completions, .. } => total_completions,
        Mode::GlobalJob | Mode::Global | Mode::Replicated { .. } => 1,
    };
    // The tasks may have completed just before they were to be stopped.
    if failed.is_none() && slots.len() as u64 >= required {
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
