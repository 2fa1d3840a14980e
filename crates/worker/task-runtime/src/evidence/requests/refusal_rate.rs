//! The rule "requests fail" for 4xx: a new version refuses a far larger share than the previous one. Pure.

use std::time::Duration;

use problem::node_report::requests::{FailingRequests, RequestFault, RequestOutcomes};

use super::most_frequent;

/// The factor by which each reading reduces the earlier counts. They halve in about a minute.
const DECAY: f64 = 0.98;
/// The responses from which the share of a version is known.
const RESPONSES_MIN: f64 = 20.0;
const SHARE_MIN: f64 = 0.08;
const SHARE_FACTOR: f64 = 4.0;
/// The number of readings in which a path has to be refused again.
const READINGS_MIN: u32 = 8;
/// The time after an update within which a failure has to begin.
const UPDATE_TIME: Duration = Duration::from_secs(10 * 60);
/// The time without a repeated refusal that ends a failure.
const EXPIRY: Duration = Duration::from_secs(2 * 60);

/// The responses since the newest version of the replicas has changed.
#[derive(Default)]
pub(super) struct RefusalRate {
    version: Option<u32>,
    changed_at: Duration,
    usual_share: Option<f64>,
    responses: f64,
    /// Only those for a path that was refused just before.
    refusals: f64,
    readings: u32,
    refused_at: Duration,
    is_failing: bool,
    report: FailingRequests,
}

impl RefusalRate {
    pub fn add(&mut self, outcomes: &RequestOutcomes, time: Duration, now: i64) {
        let Some(&version) = outcomes.versions.last() else { return };
        if self.version != Some(version) {
            let is_baseline = !self.is_failing && self.responses >= RESPONSES_MIN;
            let usual_share = is_baseline.then(|| self.refusals / self.responses).or(self.usual_share);
            let report =
                FailingRequests { since: now, last_versions: [version].into(), ..Default::default() };
            *self = Self { version: Some(version), changed_at: time, usual_share, report, ..Self::default() };
        }
        let refusals = outcomes.refusals.iter().filter(|(fault, _)| fault.is_refusal());
        // Those of a route are no responses of this version.
        let refusals = refusals.filter(|(fault, _)| matches!(fault, RequestFault::ClientError(_)));
        let count: u64 = refusals.clone().map(|(_, count)| count).sum();
        let repeated = outcomes.repeated_refusals.min(count);
        self.responses = self.responses * DECAY + outcomes.successes as f64;
        self.refusals = self.refusals * DECAY + repeated as f64;
        self.report.successes += outcomes.successes.saturating_sub(count);
        self.report.faults = most_frequent(self.report.faults.iter().chain(refusals));
        if repeated > 0 {
            (self.readings, self.refused_at) = (self.readings + 1, time);
        }
        let limit = self.usual_share.map(|share| (share * SHARE_FACTOR).max(SHARE_MIN));
        self.is_failing = (self.is_failing || time - self.changed_at <= UPDATE_TIME)
            && self.readings >= READINGS_MIN
            && limit.is_some_and(|limit| self.refusals > limit * self.responses);
    }

    pub fn report(&self, time: Duration) -> Option<FailingRequests> {
        (self.is_failing && time - self.refused_at <= EXPIRY).then(|| self.report.clone())
    }
}
