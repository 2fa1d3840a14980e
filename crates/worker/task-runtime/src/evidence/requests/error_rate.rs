//! The rule "requests fail": a share of errors that lasts, or a replica that fails every request. Pure.
//!
//! It is a cumulative sum (CUSUM), which errors raise and successes lower.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use problem::node_report::requests::{FailingRequests, RequestFault, RequestOutcomes};

use super::{NAMED_MAX, most_frequent};

/// The successes that outweigh an error, so that the sum rises above about 3 % of errors. It is also the most that one
/// reading changes the sum, so that a short burst of any size is no failure.
const ERROR_WEIGHT: u64 = 32;
/// Six readings with errors, and a few successes between them.
const FAILING_SUM: u64 = 6 * ERROR_WEIGHT - ERROR_WEIGHT / 2;
/// The consecutive failures from which a replica fails. Its ejection may hide it from the share of errors.
const REPLICA_FAILURES: u32 = 5;
/// The time after which errors without a further one are forgotten.
const EXPIRY: Duration = Duration::from_secs(5 * 60);
/// The bounds of the successes that end a failure.
const RECOVERY_SUCCESSES_MIN: u64 = 5;
const RECOVERY_SUCCESSES_MAX: u64 = 200;
/// The time without an error after which half of that maximum is enough, so that a quiet service is not reported for minutes.
/// So many successes still show a share below 3 % with a confidence of 95 %.
const QUIET_TIME: Duration = Duration::from_secs(60);
/// The number of readings whose requests the report counts.
const COUNTED_READINGS: usize = 30;
const OUTAGE_PERCENT: u64 = 70;

/// The requests since the sum has left zero.
#[derive(Default)]
pub(super) struct ErrorRate {
    sum: u64,
    is_failing: bool,
    /// Its counts are those up to the last error.
    report: FailingRequests,
    last_error_at: Duration,
    successes_since_error: u64,
    /// The successes and faults of the latest readings.
    readings: VecDeque<(u64, Vec<(RequestFault, u64)>)>,
}

impl ErrorRate {
    pub fn add(&mut self, outcomes: &RequestOutcomes, time: Duration, now: i64) {
        if self.has_ended(time) {
            let first_versions = outcomes.versions.clone();
            let report = FailingRequests { since: now, first_versions, ..FailingRequests::default() };
            *self = Self { report, ..Self::default() };
        }
        let failing = outcomes.consecutive_failures.iter().filter(|(_, count)| **count >= REPLICA_FAILURES);
        let tasks: BTreeSet<String> = failing.map(|(task, _)| task.clone()).take(NAMED_MAX).collect();
        let (weight, successes) = (outcomes.errors() * ERROR_WEIGHT, outcomes.successes);
        // Without traffic for the others, a replica that has failed long ago would count at each arrival.
        let has_failing_replica = !tasks.is_empty() && successes > 0;
        let rise = if has_failing_replica { ERROR_WEIGHT } else { weight.saturating_sub(successes) };
        let fall = if has_failing_replica { 0 } else { successes.saturating_sub(weight) };
        self.sum = (self.sum + rise.min(ERROR_WEIGHT)).saturating_sub(fall.min(ERROR_WEIGHT));
        self.is_failing |= self.sum >= FAILING_SUM;
        if self.readings.len() == COUNTED_READINGS {
            self.readings.pop_front();
        }
        self.readings.push_back((successes, outcomes.faults.clone()));
        // Half the share of errors that begins a failure continues it.
        if has_failing_replica || 2 * weight > successes {
            (self.last_error_at, self.successes_since_error) = (time, 0);
            self.report.attribute(&outcomes.failed_versions);
            self.report.tasks = tasks;
            self.update_counts();
        } else {
            self.successes_since_error += successes;
        }
    }

    pub fn report(&self, time: Duration) -> Option<FailingRequests> {
        (self.is_failing && !self.has_ended(time)).then(|| self.report.clone())
    }

    fn update_counts(&mut self) {
        let report = &mut self.report;
        report.successes = self.readings.iter().map(|(successes, _)| successes).sum();
        report.faults = most_frequent(self.readings.iter().flat_map(|(_, faults)| faults));
        report.is_outage = 100 * report.errors() > OUTAGE_PERCENT * (report.errors() + report.successes);
    }

    fn has_ended(&self, time: Duration) -> bool {
        let is_quiet = time - self.last_error_at >= QUIET_TIME;
        let needed_max = if is_quiet { RECOVERY_SUCCESSES_MAX / 2 } else { RECOVERY_SUCCESSES_MAX };
        // The rarer the errors were, the more successes it takes to show that they have ended.
        let successes_per_error = self.report.successes / self.report.errors().max(1);
        let needed = (10 * (successes_per_error + u64::from(!self.report.is_outage)))
            .clamp(RECOVERY_SUCCESSES_MIN, needed_max);
        let needed = if self.report.tasks.is_empty() { needed } else { RECOVERY_SUCCESSES_MIN };
        let has_recovered =
            if self.is_failing { self.successes_since_error >= needed } else { self.sum == 0 };
        has_recovered || time - self.last_error_at > EXPIRY
    }
}
