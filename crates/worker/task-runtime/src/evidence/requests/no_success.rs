//! The rule "none succeeds": requests keep arriving, and get no response or only refusals. Pure.
//!
//! Scanners get only refusals too, and long polls wait. So the rule needs many times as long as the recent pauses
//! between successes.

use std::time::Duration;

use problem::node_report::requests::{FailingRequests, RequestFault, RequestOutcomes};

use super::most_frequent;

const PAUSE_FACTOR: u32 = 8;
/// The bounds of the time without a success that is needed.
const TIME_MIN: Duration = Duration::from_secs(16);
const TIME_MAX: Duration = Duration::from_secs(10 * 60);
/// That time for a service that this node has not seen succeed.
const TIME_WITHOUT_HISTORY: Duration = Duration::from_secs(45);
/// The number of readings with such requests that is needed.
const READINGS_MIN: u32 = 8;
/// The time without such a request that ends a period. It allows for a check each minute.
const EXPIRY: Duration = Duration::from_secs(70);
/// The factor by which each success shortens the longest pause.
const PAUSE_DECAY: f64 = 0.9;
/// Asking for credentials is an intended response.
const UNAUTHORIZED: RequestFault = RequestFault::ClientError(401);

#[derive(Default)]
pub(super) struct NoSuccess {
    succeeded_at: Option<Duration>,
    requested_at: Duration,
    /// The longest recent time between two successes.
    pause: Duration,
    period: Option<Period>,
}

/// The requests since the last success.
struct Period {
    report: FailingRequests,
    first_at: Duration,
    last_at: Duration,
    /// The time without any request before the first.
    idle_time: Duration,
    readings: u32,
}

impl NoSuccess {
    pub fn add(&mut self, outcomes: &RequestOutcomes, time: Duration, now: i64) {
        let idle_time = time - std::mem::replace(&mut self.requested_at, time);
        let is_response = |it: &&(RequestFault, u64)| matches!(it.0, RequestFault::ClientError(_));
        let refused: u64 = outcomes.refusals.iter().filter(is_response).map(|(_, count)| count).sum();
        let is_served = outcomes.has_served && outcomes.successes > refused;
        if is_served || outcomes.refusals.iter().any(|(fault, _)| *fault == UNAUTHORIZED) {
            let pause = time - self.succeeded_at.replace(time).unwrap_or(Duration::ZERO);
            (self.pause, self.period) = (pause.min(TIME_MAX).max(self.pause.mul_f64(PAUSE_DECAY)), None);
            return;
        }
        let mut refusals = outcomes.refusals.clone();
        refusals.retain(|(fault, _)| !fault.is_refusal() || outcomes.repeated_refusals > 0);
        if outcomes.without_replica > 0 && outcomes.versions.is_empty() {
            refusals.push((RequestFault::NoReplica, outcomes.without_replica));
        }
        let has_answer = outcomes.has_ignored || outcomes.faults.iter().any(|(fault, _)| fault.is_answer());
        let is_unanswered = refused == 0 && outcomes.has_arrivals && !has_answer;
        if refusals.is_empty() && !is_unanswered {
            return;
        }
        let is_same_state = |it: &Period| it.report.first_versions.is_empty() == outcomes.versions.is_empty();
        self.period.take_if(|period| time - period.last_at > EXPIRY || !is_same_state(period));
        let period = self.period.get_or_insert_with(|| {
            let first_versions = outcomes.versions.clone();
            let report = FailingRequests { since: now, first_versions, ..Default::default() };
            Period { report, first_at: time, last_at: time, idle_time, readings: 0 }
        });
        (period.last_at, period.readings) = (time, period.readings + 1);
        period.report.faults = most_frequent(period.report.faults.iter().chain(&refusals));
        period.report.is_unanswered = period.report.faults.is_empty();
        // The first requests of a service may be long polls.
        period.report.is_outage = self.succeeded_at.is_some() || !period.report.is_unanswered;
        period.report.attribute(&outcomes.failed_versions);
    }

    pub fn report(&self, time: Duration) -> Option<FailingRequests> {
        let period = self.period.as_ref().filter(|period| time - period.last_at <= EXPIRY)?;
        let needed = match self.succeeded_at {
            Some(_) => self.pause.max(period.idle_time) * PAUSE_FACTOR,
            None => TIME_WITHOUT_HISTORY,
        };
        let has_lasted = period.last_at - period.first_at >= needed.clamp(TIME_MIN, TIME_MAX);
        (has_lasted && period.readings >= READINGS_MIN).then(|| period.report.clone())
    }
}
