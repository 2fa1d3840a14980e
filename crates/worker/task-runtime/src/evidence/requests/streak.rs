//! The requests since the last success, which may be too few for a decision of this node; pure.
//!
//! A load balancer divides the requests among the nodes, so the leader adds up their streaks. It recognizes one as a
//! report without successes that claims nothing: no outage, no failing task, and no lack of answers.

use problem::node_report::requests::{FailingRequests, RequestOutcomes};

use super::failure_detector::{EXPIRY, NAMED_MAX, UNANSWERED_TIME, readings};

/// The time between the first and the last reported error, so that a burst is not reported.
const ERROR_TIME: u64 = readings(8);
/// The probability of long polling below which unanswered requests are reported. The leader needs three such nodes.
const SIGNIFICANCE: f64 = 0.004;

/// Times are numbers of readings.
#[derive(Default)]
pub(super) struct FailureStreak {
    report: FailingRequests,
    started_at: u64,
    continued_at: u64,
    /// The first and the last reading with an error.
    errors: Option<(u64, u64)>,
    /// The number of readings with arrivals.
    arrivals: i32,
}

impl FailureStreak {
    /// Returns the streak after a reading.
    pub fn after(before: Option<Self>, outcomes: &RequestOutcomes, time: u64, now: i64) -> Option<Self> {
        if outcomes.successes > 0 || (outcomes.has_ignored && outcomes.faults.is_empty()) {
            return None;
        }
        let mut streak = before.filter(|it| time - it.continued_at <= EXPIRY).unwrap_or_else(|| {
            let first_versions = outcomes.versions.clone();
            let report = FailingRequests { since: now, first_versions, ..FailingRequests::default() };
            Self { report, started_at: time, ..Self::default() }
        });
        streak.continued_at = time;
        streak.arrivals = streak.arrivals.saturating_add(i32::from(outcomes.has_arrivals));
        if streak.errors.is_none() || !outcomes.faults.is_empty() {
            streak.report.attribute(&outcomes.failed_versions);
        }
        for &(fault, count) in &outcomes.faults {
            streak.errors.get_or_insert((time, time)).1 = time;
            match streak.report.faults.iter_mut().find(|it| it.0 == fault) {
                Some(known) => known.1 += count,
                None => streak.report.faults.push((fault, count)),
            }
        }
        streak.report.faults.truncate(NAMED_MAX);
        Some(streak)
    }

    /// Returns the report if the streak has lasted. Without faults, it stands for unanswered requests.
    pub fn report(&self, time: u64, long_share: f64) -> Option<&FailingRequests> {
        let has_lasted = match self.errors {
            Some((first, last)) => last - first >= ERROR_TIME,
            None => {
                time - self.started_at >= UNANSWERED_TIME && long_share.powi(self.arrivals) < SIGNIFICANCE
            }
        };
        (has_lasted && time - self.continued_at <= EXPIRY).then_some(&self.report)
    }
}
