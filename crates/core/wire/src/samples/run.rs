//! Samples of the runs of scheduled jobs.

use model::{Run, RunNumber, RunState, RunTotals, ScheduleStatus};
use proptest::collection::vec;
use proptest::option::of as maybe;
use proptest::prelude::*;
use proptest::sample::select;

use super::{text, time};
use crate::field::Choice;

fn run() -> BoxedStrategy<Run> {
    let state = select((0..).map_while(RunState::from_number).collect::<Vec<_>>());
    let times = (time(), time(), maybe(time()), maybe(time()));
    (any::<(RunNumber, u64, bool, Option<i32>)>(), state, times, text())
        .prop_map(|((number, count, is_manual, exit_code), state, times, error)| {
            let (due_at, last_due_at, started_at, finished_at) = times;
            Run {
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
            }
        })
        .boxed()
}

pub(super) fn schedule_status() -> BoxedStrategy<Box<ScheduleStatus>> {
    (text(), time(), vec(run(), 0..3), any::<(u32, [u64; 5])>(), maybe(time()))
        .prop_map(|(schedule, recorded_until, runs, (last_number, totals), last_success_at)| {
            let [completed, failed, timed_out, replaced, skipped] = totals;
            let totals = RunTotals { completed, failed, timed_out, replaced, skipped };
            Box::new(ScheduleStatus { schedule, recorded_until, runs, last_number, totals, last_success_at })
        })
        .boxed()
}
