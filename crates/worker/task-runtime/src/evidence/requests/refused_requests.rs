//! Refused requests that are no errors of replicas: those without a replica, and 4xx after a change; pure.
//!
//! Scanners get only 4xx too. So these count only once they have lasted many times as long as any recent pause of the
//! served requests. Times are numbers of readings.

use std::collections::VecDeque;

use problem::node_report::requests::{FailingRequests, RequestFault, RequestOutcomes};

use super::failure_detector::{EXPIRY, NAMED_MAX, readings};

const READINGS_MIN: u64 = 8;
/// The numbers of readings with served requests that are needed, and that are kept.
const HISTORY_MIN: usize = 5;
const HISTORY_MAX: usize = 16;
const PAUSE_FACTOR: u64 = 8;
/// Requests without a replica are not sustained after a longer pause.
const PAUSE_MAX: u64 = readings(70);
/// The time for which a changed route may still serve: requests in progress, and the burst of a rate limit.
const CHANGE_TIME: u64 = readings(6);

#[derive(Default)]
pub(super) struct RefusedRequests {
    /// The time and the oldest version of the last reading.
    last: (u64, Option<u32>),
    route_changed_at: Option<u64>,
    served_at: u64,
    served_version: Option<u32>,
    /// The pauses before the latest readings with served requests, and whether these were the majority.
    history: VecDeque<(u64, bool)>,
    /// The longest time without any request since then.
    pause: u64,
    client_errors: Option<RefusalPeriod>,
    without_replica: Option<RefusalPeriod>,
}

#[derive(Default)]
struct RefusalPeriod {
    report: FailingRequests,
    first: u64,
    last: u64,
    readings: u64,
}

impl RefusalPeriod {
    fn new(outcomes: &RequestOutcomes, time: u64, now: i64) -> Self {
        let first_versions = outcomes.versions.clone();
        let report =
            FailingRequests { since: now, first_versions, is_outage: true, ..FailingRequests::default() };
        Self { report, first: time, ..Self::default() }
    }

    fn add(&mut self, fault: RequestFault, count: u64, time: u64) {
        self.readings += u64::from(self.last != time);
        self.last = time;
        let faults = &mut self.report.faults;
        match faults.iter().position(|it| it.0 == fault) {
            Some(index) => faults[index].1 += count,
            None if faults.len() < NAMED_MAX => faults.push((fault, count)),
            None => {}
        }
    }
}

impl RefusedRequests {
    pub fn add(&mut self, outcomes: &RequestOutcomes, time: u64, now: i64) {
        let version = outcomes.versions.first().copied();
        let (last_time, last_version) = std::mem::replace(&mut self.last, (time, version));
        self.pause = self.pause.max(time - last_time);
        self.without_replica.take_if(|it| version.is_some() || time - it.last > PAUSE_MAX);
        if outcomes.without_replica > 0 {
            let period = self.without_replica.get_or_insert_with(|| RefusalPeriod::new(outcomes, time, now));
            period.add(RequestFault::NoReplica, outcomes.without_replica, time);
        }
        if outcomes.has_route_changed {
            self.route_changed_at = Some(time);
        }
        if outcomes.has_served {
            let of_replicas =
                outcomes.refusals.iter().filter(|it| matches!(it.0, RequestFault::ClientError(_)));
            let client_errors: u64 = of_replicas.map(|it| it.1).sum();
            self.history.push_front((time - self.served_at, 2 * client_errors < outcomes.successes));
            self.history.truncate(HISTORY_MAX);
            // The version may have changed between the response and the reading.
            self.served_version = last_version.filter(|_| time - last_time == 1).or(version);
            (self.served_at, self.pause, self.client_errors) = (time, 0, None);
        } else if !self.has_changed(outcomes) {
            self.client_errors = None;
        } else {
            for &(fault, count) in outcomes.refusals.iter().filter(|it| is_client_error(it.0)) {
                let period =
                    self.client_errors.get_or_insert_with(|| RefusalPeriod::new(outcomes, time, now));
                period.add(fault, count, time);
                period.report.last_versions.clone_from(&outcomes.versions);
            }
        }
    }

    /// Returns `true` if the tasks or a route have changed since the last served request.
    fn has_changed(&self, outcomes: &RequestOutcomes) -> bool {
        self.served_version.is_some_and(|it| !outcomes.versions.contains(&it))
            || self.route_changed_at.is_some_and(|at| self.served_at <= at + CHANGE_TIME)
    }

    pub fn without_replica(&self, time: u64) -> Option<&FailingRequests> {
        let period = self.without_replica.as_ref()?;
        (period.readings >= READINGS_MIN && time - period.last <= PAUSE_MAX).then_some(&period.report)
    }

    pub fn client_errors(&self, time: u64) -> Option<&FailingRequests> {
        let period = self.client_errors.as_ref()?;
        let served = self.history.iter().filter(|it| it.1).count();
        let pause = self.history.iter().map(|it| it.0).fold(self.pause, u64::max);
        let had_served = served >= HISTORY_MIN && 2 * served > self.history.len();
        let has_lasted =
            period.readings >= READINGS_MIN && period.last - period.first >= PAUSE_FACTOR * pause;
        (had_served && has_lasted && pause <= EXPIRY && time - period.last <= EXPIRY)
            .then_some(&period.report)
    }
}

/// Password prompts, redirects and fixed 5xx of a route are intended, and a closed route has its own problem.
fn is_client_error(fault: RequestFault) -> bool {
    matches!(fault, RequestFault::ClientError(_) | RequestFault::RouteReply(400 | 402..=499))
}
