//! Conversion of the runs of scheduled jobs.

use model::{Run, RunState, RunTotals, ScheduleStatus, SkipReason, StopReason};

use crate::field::{Choice, Field, convert_enum};
use crate::{Error, pb};

messages! {
    ScheduleStatus {
        schedule, recorded_until, runs, last_number, last_success_at;
        totals: RunTotals { completed, failed, timed_out, replaced, skipped }
    }
    Run { number, due_at, last_due_at, count, is_manual, state, started_at, finished_at, exit_code, error }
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

impl Field<i32> for RunState {
    fn encode(&self) -> i32 {
        pb::RunState::from(*self).into()
    }

    fn decode(number: i32) -> Result<Self, Error> {
        convert_enum(number, "")
    }
}
