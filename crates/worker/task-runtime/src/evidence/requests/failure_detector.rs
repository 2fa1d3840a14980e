//! Decides whether the requests to a service fail; pure. Times are numbers of readings.
//!
//! There are three signs: a share of errors, a replica that fails every request, and requests without any answer. The
//! node keeps this state, so that a change of the leader loses none.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use problem::node_report::requests::{FailingRequests, RequestFault, RequestOutcomes};

use super::INTERVAL;
use super::refused_requests::RefusedRequests;
use super::streak::FailureStreak;

/// The successes that outweigh an error, so that the score rises above about 5 % of errors. It is also the most that one
/// reading changes the score, so that a short burst of any size is no failure.
const ERROR_WEIGHT: u64 = 20;
/// Six readings with errors, and a few successes between them.
const FAILING_SCORE: u64 = 6 * ERROR_WEIGHT - ERROR_WEIGHT / 2;
/// A replica fails after so many consecutive failures, in so many readings.
const REPLICA_FAILURES: u32 = 6;
const REPLICA_READINGS: u32 = 4;
pub(super) const UNANSWERED_TIME: u64 = readings(14);
/// Unanswered requests count as long polling while that is more probable than this.
const SIGNIFICANCE: f64 = 1e-7;
/// The share of long requests that any service is assumed to have.
const LONG_SHARE_MIN: f64 = 0.05;
/// The number of recent successes from which that share is estimated.
const SHARE_SAMPLES: u64 = 1000;
/// The time after which a failure without a further one is forgotten, and the limit for long polling.
pub(super) const EXPIRY: u64 = readings(300);
const RECOVERY_TIME: u64 = readings(4);
const UNUSED_TIME: u64 = readings(24 * 3600);
const COUNTED_READINGS: usize = 30;
pub(super) const NAMED_MAX: usize = 8;

pub(super) const fn readings(seconds: u64) -> u64 {
    seconds / INTERVAL.as_secs()
}

/// The recent requests to one service.
#[derive(Default)]
pub(super) struct FailureDetector {
    time: u64,
    used_at: u64,
    successes: u64,
    long_requests: u64,
    period: Option<FailurePeriod>,
    streak: Option<FailureStreak>,
    refusals: RefusedRequests,
    /// The versions at the previous reading.
    versions: BTreeSet<u32>,
    /// The versions at the last request that has succeeded, timed out or lost its client.
    tried_versions: BTreeSet<u32>,
    /// The time since which the replicas have been of versions whose clients all still wait.
    untried_since: Option<u64>,
}

/// The time from a first sign of failure to the recovery.
#[derive(Default)]
struct FailurePeriod {
    report: FailingRequests,
    is_failing: bool,
    last_sign_at: u64,
    score: u64,
    /// The successes and faults of the latest readings.
    counts: VecDeque<(u64, Vec<(RequestFault, u64)>)>,
    replicas: BTreeMap<String, ReplicaFailures>,
    /// The first reading with arrivals since the last answer, and the number of such readings.
    unanswered: Option<(u64, i32)>,
    /// The successes since the last sign, and the time of the first.
    recovery: Option<(u64, u64)>,
}

/// The consecutive failures of a replica, and the number of readings that had any.
#[derive(Clone, Copy, Default)]
struct ReplicaFailures {
    failures: u32,
    readings: u32,
}

impl FailureDetector {
    /// Adds a reading, which is absent without traffic. `now` is in milliseconds since 1970-01-01 UTC.
    pub fn advance(&mut self, outcomes: Option<RequestOutcomes>, now: i64) {
        self.time += 1;
        let time = self.time;
        if let Some(mut outcomes) = outcomes {
            self.resolve_failed_versions(&mut outcomes);
            self.add(outcomes, now);
        }
        self.period.take_if(|period| time - period.last_sign_at > EXPIRY || period.has_ended(time));
    }

    /// Failures without a known replica concern all versions. Those during a replacement are attributed to none, so that
    /// new tasks do not inherit the errors of their predecessors.
    fn resolve_failed_versions(&mut self, outcomes: &mut RequestOutcomes) {
        if self.versions != outcomes.versions {
            self.versions.clone_from(&outcomes.versions);
            outcomes.failed_versions.clear();
        } else if outcomes.failed_versions.is_empty() {
            outcomes.failed_versions.clone_from(&outcomes.versions);
        }
    }

    fn add(&mut self, outcomes: RequestOutcomes, now: i64) {
        let time = self.time;
        self.used_at = time;
        self.refusals.add(&outcomes, time, now);
        let has_forwarded = outcomes.has_arrivals
            || outcomes.has_ignored
            || outcomes.has_abandoned
            || outcomes.successes + outcomes.long_requests + outcomes.errors() > 0;
        if !has_forwarded && !outcomes.refusals.is_empty() {
            return;
        }
        let has_timeout = outcomes.faults.iter().any(|(fault, _)| !fault.is_answer());
        if outcomes.successes > 0 || outcomes.has_abandoned || has_timeout {
            self.tried_versions.clone_from(&outcomes.versions);
        }
        let is_untried = !outcomes.versions.is_subset(&self.tried_versions);
        self.untried_since = is_untried.then_some(self.untried_since.unwrap_or(time));
        let may_be_polling = self.may_be_polling();
        let long_share = self.update_long_share(&outcomes);
        self.streak = FailureStreak::after(self.streak.take(), &outcomes, time, now);
        let period = self.period.get_or_insert_with(|| {
            let first_versions = outcomes.versions.clone();
            let report = FailingRequests { since: now, first_versions, ..FailingRequests::default() };
            FailurePeriod { report, last_sign_at: time, ..FailurePeriod::default() }
        });
        period.add(outcomes, time, long_share);
        if may_be_polling && period.report.is_unanswered {
            period.report.is_outage = false;
        }
    }

    fn may_be_polling(&self) -> bool {
        self.untried_since.is_some_and(|since| self.time - since < EXPIRY)
    }

    pub fn failing(&self) -> Option<&FailingRequests> {
        let errors = self.period.as_ref().filter(|period| period.is_failing).map(|period| &period.report);
        let client_errors = self.refusals.client_errors(self.time).or(self.refusals.not_found(self.time));
        self.refusals.without_replica(self.time).or(errors).or(client_errors)
    }

    /// Returns the failures that count only together with those of other nodes.
    pub fn streak(&self) -> Option<&FailingRequests> {
        self.streak
            .as_ref()
            .filter(|_| self.failing().is_none())?
            .report(self.time, self.long_share())
            .filter(|it| !(it.faults.is_empty() && self.may_be_polling()))
    }

    pub fn is_unused(&self) -> bool {
        self.time - self.used_at > UNUSED_TIME
    }

    fn update_long_share(&mut self, outcomes: &RequestOutcomes) -> f64 {
        self.successes += outcomes.successes;
        self.long_requests += outcomes.long_requests;
        if self.successes > SHARE_SAMPLES {
            self.successes /= 2;
            self.long_requests /= 2;
        }
        self.long_share()
    }

    fn long_share(&self) -> f64 {
        (self.long_requests as f64 / self.successes.max(1) as f64).clamp(LONG_SHARE_MIN, 1.0)
    }
}

impl FailurePeriod {
    fn add(&mut self, outcomes: RequestOutcomes, time: u64, long_share: f64) {
        let (weight, successes) = (outcomes.errors() * ERROR_WEIGHT, outcomes.successes);
        self.score = (self.score + weight)
            .saturating_sub(successes)
            .clamp(self.score.saturating_sub(ERROR_WEIGHT), self.score + ERROR_WEIGHT);
        let has_replica_failed = self.update_replicas(&outcomes);
        let is_unanswered = self.update_unanswered(&outcomes, time, long_share);
        if self.counts.len() == COUNTED_READINGS {
            self.counts.pop_front();
        }
        self.counts.push_back((successes, outcomes.faults));
        // Half the share of errors that begins a failure continues it.
        if 2 * weight > successes || has_replica_failed || is_unanswered {
            (self.last_sign_at, self.recovery) = (time, None);
            self.is_failing |= self.score >= FAILING_SCORE || has_replica_failed || is_unanswered;
            self.report.is_unanswered = is_unanswered;
            self.report.attribute(&outcomes.failed_versions);
            self.update_report();
        } else if successes > 0 {
            self.recovery.get_or_insert((0, time)).0 += successes;
        } else if self.unanswered.is_some() && !self.is_failing {
            self.last_sign_at = time;
        }
    }

    /// Returns `true` if a failing replica has failed again.
    fn update_replicas(&mut self, outcomes: &RequestOutcomes) -> bool {
        let (previous, mut has_failed) = (std::mem::take(&mut self.replicas), false);
        for (task, &failures) in &outcomes.consecutive_failures {
            let before = previous.get(task).copied().filter(|it| it.failures <= failures).unwrap_or_default();
            let has_grown = failures > before.failures;
            let replica = ReplicaFailures { failures, readings: before.readings + u32::from(has_grown) };
            has_failed |= has_grown && replica.is_failing();
            self.replicas.insert(task.clone(), replica);
        }
        has_failed
    }

    /// Returns `true` if more requests are without an answer than long polling explains.
    fn update_unanswered(&mut self, outcomes: &RequestOutcomes, time: u64, long_share: f64) -> bool {
        let has_answer = outcomes.faults.iter().any(|(fault, _)| fault.is_answer());
        if outcomes.successes > 0 || outcomes.has_ignored || has_answer {
            self.unanswered = None;
        } else if outcomes.has_arrivals {
            self.unanswered.get_or_insert((time, 0)).1 += 1;
        }
        self.unanswered.is_some_and(|(since, arrivals)| {
            let share = if time - since < EXPIRY { long_share } else { LONG_SHARE_MIN };
            time - since >= UNANSWERED_TIME && share.powi(arrivals) < SIGNIFICANCE
        })
    }

    fn update_report(&mut self) {
        let mut faults = BTreeMap::<RequestFault, u64>::new();
        for (fault, count) in self.counts.iter().flat_map(|(_, faults)| faults) {
            *faults.entry(*fault).or_default() += count;
        }
        let errors: u64 = faults.values().sum();
        self.report.tasks = self.failing_tasks();
        let report = &mut self.report;
        report.successes = self.counts.iter().map(|(successes, _)| successes).sum();
        report.faults = faults.into_iter().collect();
        report.faults.sort_by_key(|(_, count)| Reverse(*count));
        report.faults.truncate(NAMED_MAX);
        let percent_min = if report.is_outage { 40 } else { 70 };
        report.is_outage = self.is_failing
            && (report.is_unanswered || 100 * errors > percent_min * (errors + report.successes));
    }

    fn failing_tasks(&self) -> BTreeSet<String> {
        let failing = self.replicas.iter().filter(|(_, replica)| replica.is_failing());
        failing.map(|(task, _)| task.clone()).take(NAMED_MAX).collect()
    }

    fn has_ended(&self, time: u64) -> bool {
        if !self.is_failing {
            return self.score == 0 && self.replicas.is_empty() && self.unanswered.is_none();
        }
        // The rarer the errors were, the more successes it takes to show that they have ended.
        let report = &self.report;
        let errors: u64 = report.faults.iter().map(|(_, count)| count).sum();
        let needed_max = if report.tasks.is_empty() && !report.is_unanswered { 200 } else { 10 };
        let needed = (20 * report.successes / errors.max(1)).min(needed_max);
        self.recovery.is_some_and(|(successes, since)| successes >= needed && time - since >= RECOVERY_TIME)
            && (report.is_outage || self.failing_tasks().is_empty())
    }
}

impl ReplicaFailures {
    fn is_failing(self) -> bool {
        self.failures >= REPLICA_FAILURES && self.readings >= REPLICA_READINGS
    }
}
