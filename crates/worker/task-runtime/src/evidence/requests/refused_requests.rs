//! Refused requests that are no errors of replicas: those without a replica, and 4xx in place of served ones; pure.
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
/// The readings with only 404 that are needed without a change.
const NOT_FOUND_READINGS_MIN: u64 = readings(60);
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
    /// The latest readings with served requests.
    history: VecDeque<ServedReading>,
    /// The longest time without any request since then.
    pause: u64,
    client_errors: Option<RefusalPeriod>,
    not_found: Option<RefusalPeriod>,
    /// The readings with served requests since an earlier period of 404s.
    served_in_a_row: usize,
    without_replica: Option<RefusalPeriod>,
}

struct ServedReading {
    /// The time since the previous one.
    pause: u64,
    responses: u64,
    is_mostly_served: bool,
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
            self.history.push_front(ServedReading {
                pause: time - self.served_at,
                responses: outcomes.successes,
                is_mostly_served: 2 * client_errors < outcomes.successes,
            });
            self.history.truncate(HISTORY_MAX);
            self.served_in_a_row = if self.not_found.is_some() { 1 } else { self.served_in_a_row + 1 };
            // The version may have changed between the response and the reading.
            self.served_version = last_version.filter(|_| time - last_time == 1).or(version);
            (self.served_at, self.pause, self.client_errors, self.not_found) = (time, 0, None, None);
        } else if !self.has_changed(outcomes) {
            self.client_errors = None;
            if let Some(&(_, count)) =
                outcomes.refusals.iter().find(|it| it.0 == RequestFault::ClientError(404))
            {
                let period = self.not_found.get_or_insert_with(|| RefusalPeriod::new(outcomes, time, now));
                period.add(RequestFault::NotFound, count, time);
                period.report.attribute(&outcomes.failed_versions);
            }
        } else {
            for &(fault, count) in outcomes.refusals.iter().filter(|it| is_client_error(it.0)) {
                let period =
                    self.client_errors.get_or_insert_with(|| RefusalPeriod::new(outcomes, time, now));
                period.add(fault, count, time);
                period.report.attribute(&outcomes.failed_versions);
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
        self.if_lasting(self.client_errors.as_ref()?, time)
    }

    /// Without a change, the 404s have to continue the served requests: at once, and at about their rate.
    pub fn not_found(&self, time: u64) -> Option<&FailingRequests> {
        let period = self.not_found.as_ref().filter(|it| it.readings >= NOT_FOUND_READINGS_MIN)?;
        let pause = self.history.iter().map(|it| it.pause).max()?;
        let responses: u64 = self.history.iter().map(|it| it.responses).sum();
        let rate_before = responses as f64 / self.history.len() as f64;
        let rate = period.report.faults.first()?.1 as f64 / period.readings as f64;
        // A steady source of 404s has also been seen alone between the served requests.
        let is_new = self.served_in_a_row >= HISTORY_MAX;
        let continues = period.first - self.served_at <= pause && (0.5..=2.0).contains(&(rate / rate_before));
        self.if_lasting(period, time).filter(|_| continues && is_new)
    }

    fn if_lasting<'a>(&self, period: &'a RefusalPeriod, time: u64) -> Option<&'a FailingRequests> {
        let served = self.history.iter().filter(|it| it.is_mostly_served).count();
        let pause = self.history.iter().map(|it| it.pause).fold(self.pause, u64::max);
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
