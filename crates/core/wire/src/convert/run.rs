//! Conversion of the runs of scheduled jobs.

use model::{Run, RunState, RunTotals, ScheduleStatus, SkipReason, StopReason, Timestamp};

use crate::field::{Choice, convert_enum, convert_list, convert_number, to_messages};
use crate::{Error, pb};

impl From<&ScheduleStatus> for pb::ScheduleStatus {
    fn from(status: &ScheduleStatus) -> Self {
        let ScheduleStatus { schedule, recorded_until, runs, last_number, totals, last_success_at } = status;
        let RunTotals { completed, failed, timed_out, replaced, skipped } = *totals;
        Self {
            schedule: schedule.clone(),
            recorded_until: recorded_until.0,
            runs: to_messages(runs),
            last_number: *last_number,
            last_success_at: last_success_at.map(|time| time.0),
            completed,
            failed,
            timed_out,
            replaced,
            skipped,
        }
    }
}

impl TryFrom<pb::ScheduleStatus> for ScheduleStatus {
    type Error = Error;

    fn try_from(status: pb::ScheduleStatus) -> Result<Self, Error> {
        let pb::ScheduleStatus {
            schedule,
            recorded_until,
            runs,
            last_number,
            last_success_at,
            completed,
            failed,
            timed_out,
            replaced,
            skipped,
        } = status;
        Ok(Self {
            schedule,
            recorded_until: Timestamp(recorded_until),
            runs: convert_list(runs, "runs")?,
            last_number,
            totals: RunTotals { completed, failed, timed_out, replaced, skipped },
            last_success_at: last_success_at.map(Timestamp),
        })
    }
}

impl From<&Run> for pb::Run {
    fn from(run: &Run) -> Self {
        let Run {
            number,
            due_at,
            last_due_at,
            count,
            is_manual,
            state,
            started_at,
            finished_at,
            exit_code,
            error,
        } = run;
        Self {
            number: number.get(),
            due_at: due_at.0,
            last_due_at: last_due_at.0,
            count: *count,
            is_manual: *is_manual,
            state: pb::RunState::from(*state).into(),
            started_at: started_at.map(|time| time.0),
            finished_at: finished_at.map(|time| time.0),
            exit_code: *exit_code,
            error: error.clone(),
        }
    }
}

impl TryFrom<pb::Run> for Run {
    type Error = Error;

    fn try_from(run: pb::Run) -> Result<Self, Error> {
        let pb::Run {
            number,
            due_at,
            last_due_at,
            count,
            is_manual,
            state,
            started_at,
            finished_at,
            exit_code,
            error,
        } = run;
        Ok(Self {
            number: convert_number(number, "number")?,
            due_at: Timestamp(due_at),
            last_due_at: Timestamp(last_due_at),
            count,
            is_manual,
            state: convert_enum(state, "state")?,
            started_at: started_at.map(Timestamp),
            finished_at: finished_at.map(Timestamp),
            exit_code,
            error,
        })
    }
}

impl From<RunState> for pb::RunState {
    fn from(state: RunState) -> Self {
        match state {
            RunState::Queued => Self::Queued,
            RunState::Running => Self::Running,
            RunState::Completed => Self::Completed,
            RunState::Failed => Self::Failed,
            RunState::Stopping(StopReason::TimeLimit) => Self::StoppingTimeLimit,
            RunState::Stopping(StopReason::Replaced) => Self::StoppingReplaced,
            RunState::Stopped(StopReason::TimeLimit) => Self::StoppedTimeLimit,
            RunState::Stopped(StopReason::Replaced) => Self::StoppedReplaced,
            RunState::Skipped(SkipReason::Overlap) => Self::SkippedOverlap,
            RunState::Skipped(SkipReason::QueueFull) => Self::SkippedQueueFull,
            RunState::Skipped(SkipReason::Deadline) => Self::SkippedDeadline,
            RunState::Skipped(SkipReason::Missed) => Self::SkippedMissed,
            RunState::Skipped(SkipReason::Superseded) => Self::SkippedSuperseded,
            RunState::Skipped(SkipReason::Paused) => Self::SkippedPaused,
        }
    }
}

impl Choice for RunState {
    fn from_number(number: i32) -> Option<Self> {
        Some(match pb::RunState::try_from(number).ok()? {
            pb::RunState::Queued => Self::Queued,
            pb::RunState::Running => Self::Running,
            pb::RunState::Completed => Self::Completed,
            pb::RunState::Failed => Self::Failed,
            pb::RunState::StoppingTimeLimit => Self::Stopping(StopReason::TimeLimit),
            pb::RunState::StoppingReplaced => Self::Stopping(StopReason::Replaced),
            pb::RunState::StoppedTimeLimit => Self::Stopped(StopReason::TimeLimit),
            pb::RunState::StoppedReplaced => Self::Stopped(StopReason::Replaced),
            pb::RunState::SkippedOverlap => Self::Skipped(SkipReason::Overlap),
            pb::RunState::SkippedQueueFull => Self::Skipped(SkipReason::QueueFull),
            pb::RunState::SkippedDeadline => Self::Skipped(SkipReason::Deadline),
            pb::RunState::SkippedMissed => Self::Skipped(SkipReason::Missed),
            pb::RunState::SkippedSuperseded => Self::Skipped(SkipReason::Superseded),
            pb::RunState::SkippedPaused => Self::Skipped(SkipReason::Paused),
        })
    }
}
