//! Gives each due time its run, which is queued or skipped.

use std::time::Duration;

use model::{JobSchedule, OverlapPolicy, Run, RunState, ScheduleStatus, SkipReason, Timestamp};

use super::JobPlan;

/// A record that is further ahead of the clock was made with a wrong date, and would suspend the job until that date.
const LEAD_MAX: Duration = Duration::from_secs(24 * 3600);
/// A due time that is recorded later than this was missed. The election of a leader takes less.
const DELAY_MAX: Duration = Duration::from_secs(60);

/// Records the due times up to now, and returns `true` if there were any.
pub(super) fn record(job: &mut JobPlan<'_, '_>, status: &mut ScheduleStatus) -> bool {
    let (schedule, now) = (job.schedule, job.env.now);
    let start = recorded_until(job);
    (status.schedule, status.recorded_until) = (schedule.key(), start);
    if !schedule.due_after(start).next().is_some_and(|next| job.wait_until(next)) {
        return false;
    }
    if let Some(count) = schedule.catch_up_runs {
        let missed_until = Timestamp(now.0.saturating_sub(DELAY_MAX.as_nanos() as i64));
        let missed = latest_due_times(schedule, start, missed_until, count + 1);
        if missed.len() > count {
            record_missed(schedule, status, missed[0]);
            status.recorded_until = missed[0];
        }
    }
    let capacity = match schedule.overlap {
        OverlapPolicy::Queue => ScheduleStatus::QUEUE_MAX,
        OverlapPolicy::Skip | OverlapPolicy::Replace => 1,
    };
    let mut latest = latest_due_times(schedule, status.recorded_until, now, capacity + 1);
    if latest.len() > capacity {
        record_missed(schedule, status, latest.remove(0));
    }
    for due_at in latest {
        status.recorded_until = due_at;
        // A time comes twice if the clock had a wrong date in between.
        if status.runs.iter().any(|run| run.due_at == due_at && !matches!(run.state, RunState::Skipped(_))) {
            continue;
        }
        let obstacle = status.obstacle(schedule.overlap);
        status.push(due_at).state = obstacle.map_or(RunState::Queued, RunState::Skipped);
    }
    if let Some(next) = schedule.due_after(now).next() {
        job.wait_until(next);
    }
    true
}

fn recorded_until(job: &JobPlan<'_, '_>) -> Timestamp {
    let (recorded, now) = (job.service.runs_recorded_until(job.schedule), job.env.now);
    // An update that this pass has released is not written yet.
    let stored = job.draft.base().service(job.service.id).and_then(|service| service.spec.schedule());
    if recorded > now.plus(LEAD_MAX) {
        now
    } else if stored.map(JobSchedule::key) != Some(job.schedule.key()) {
        recorded.max(now)
    } else {
        recorded
    }
}

/// Records the due times up to `last` as one skipped entry.
fn record_missed(schedule: &JobSchedule, status: &mut ScheduleStatus, last: Timestamp) {
    let mut missed = due_between(schedule, status.recorded_until, last).take(Run::COUNTED_MAX);
    let run = status.push(missed.next().unwrap_or(last));
    run.state = RunState::Skipped(SkipReason::Missed);
    run.last_due_at = last;
    run.count += missed.count() as u64;
}

/// Returns the last `count` due times of a period. Bisection finds them, since an outage may have missed millions.
fn latest_due_times(
    schedule: &JobSchedule,
    start: Timestamp,
    end: Timestamp,
    count: usize,
) -> Vec<Timestamp> {
    let has_more = |start| due_between(schedule, start, end).nth(count).is_some();
    let (mut low, mut high) = (start, if has_more(start) { end } else { start });
    while high.duration_since(low) >= Duration::from_secs(1) {
        let middle = Timestamp(low.0.midpoint(high.0));
        if has_more(middle) {
            low = middle;
        } else {
            high = middle;
        }
    }
    due_between(schedule, high, end).collect()
}

/// Returns the due times after `start`, up to and including `end`.
fn due_between(schedule: &JobSchedule, start: Timestamp, end: Timestamp) -> impl Iterator<Item = Timestamp> {
    schedule.due_after(start).take_while(move |time| *time <= end)
}
