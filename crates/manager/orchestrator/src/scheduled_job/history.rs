//! The finished runs of a scheduled job, and their tasks.

use std::collections::BTreeSet;

use model::{Run, RunNumber, RunState, ScheduleStatus, StopReason, Task, TaskState};

use super::JobPlan;
use crate::node_loss::is_lost;

/// Counts the runs that have finished in this pass.
pub(super) fn add_to_totals(status: &mut ScheduleStatus, finished_before: &BTreeSet<RunNumber>) {
    let totals = &mut status.totals;
    for run in status.runs.iter().filter(|run| !finished_before.contains(&run.number)) {
        match run.state {
            RunState::Completed => {
                totals.completed += 1;
                status.last_success_at = run.finished_at;
            }
            RunState::Failed => totals.failed += 1,
            RunState::Stopped(StopReason::TimeLimit) => totals.timed_out += 1,
            RunState::Stopped(StopReason::Replaced) => totals.replaced += 1,
            RunState::Skipped(_) => totals.skipped += run.count,
            RunState::Queued | RunState::Running | RunState::Stopping(_) => {}
        }
    }
}

/// Merges consecutive skipped runs, and drops the oldest finished ones. Skipped runs displace no results.
pub(super) fn trim(status: &mut ScheduleStatus) {
    status.runs.dedup_by(|later, earlier| {
        let is_same =
            is_skipped(later) && later.state == earlier.state && !later.is_manual && !earlier.is_manual;
        // Otherwise a run between them has been dropped.
        let is_merged = is_same && later.number.get() - 1 == earlier.number.get();
        if is_merged {
            earlier.number = later.number;
            earlier.last_due_at = later.last_due_at;
            earlier.count += later.count;
        }
        is_merged
    });
    for is_of_kind in [is_skipped, has_result] {
        let count = status.runs.iter().filter(|run| is_of_kind(run)).count();
        let excess = count.saturating_sub(ScheduleStatus::HISTORY_MAX);
        status.runs.extract_if(.., |run| is_of_kind(run)).take(excess).for_each(drop);
    }
}

/// Removes the tasks of runs that are no longer listed. One from before the schedule may complete first.
pub(super) fn remove_unlisted_tasks(job: &mut JobPlan<'_, '_>, status: &ScheduleStatus) {
    let is_kept = |task: &Task| match task.run {
        Some(number) => status.runs.iter().any(|run| run.number == number),
        None => {
            task.desired_state == TaskState::Complete
                && task.may_be_running()
                && !is_lost(job.draft.view(), task)
        }
    };
    for task in job.tasks().filter(|task| !is_kept(task)).cloned().collect::<Vec<_>>() {
        job.stop(&task, TaskState::Remove);
    }
}

fn is_skipped(run: &Run) -> bool {
    matches!(run.state, RunState::Skipped(_))
}

fn has_result(run: &Run) -> bool {
    run.state.is_finished() && !is_skipped(run)
}
