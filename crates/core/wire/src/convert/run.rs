//! Conversion of the runs of scheduled jobs.

use model::{Run, RunTotals, ScheduleStatus};

messages! {
    ScheduleStatus {
        schedule, recorded_until, runs, last_number, last_success_at;
        totals: RunTotals { completed, failed, timed_out, replaced, skipped }
    }
    Run { number, due_at, last_due_at, count, is_manual, state, started_at, finished_at, exit_code, error }
}
