//! The section of the node's report about services whose requests fail, or of whose requests none succeeds.
//!
//! The node applies both rules, so that a change of the leader loses no state.

mod error_rate;
mod no_success;
mod refusal_rate;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use blocking_task::spawn_blocking;
use problem::node_report::Reporter;
use problem::node_report::requests::{FailingRequests, RequestFault, RequestOutcomes};

use crate::Networks;
use error_rate::ErrorRate;
use no_success::NoSuccess;
use refusal_rate::RefusalRate;

/// The time between two readings of the proxy.
const INTERVAL: Duration = Duration::from_secs(2);
/// The time without requests after which a service is forgotten.
const IDLE_TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);
const SERVICES_MAX: usize = 100;
/// The number of faults, and of tasks, that the report names for a service.
const NAMED_MAX: usize = 8;

impl Networks {
    /// Keeps the section of the report about requests current.
    pub async fn report_requests_forever(&self, reporter: &Reporter) -> Infallible {
        let (mut services, mut last) = (BTreeMap::<String, ServiceRequests>::new(), None);
        loop {
            let dataplane = self.dataplane.clone();
            let taken = spawn_blocking(move || dataplane.take_outcomes()).await;
            let mut outcomes = taken.ok().and_then(Result::ok).unwrap_or_default();
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
            for service in outcomes.keys() {
                services.entry(service.clone()).or_default();
            }
            services.retain(|service, requests| {
                requests.advance(outcomes.remove(service), now);
                requests.time - requests.used_at <= IDLE_TIME_MAX
            });
            let section = section(&services);
            if last.as_ref() != Some(&section) {
                reporter.update(|report| report.requests = section.clone());
                last = Some(section);
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

fn section(services: &BTreeMap<String, ServiceRequests>) -> BTreeMap<String, FailingRequests> {
    let failing = services.iter().filter_map(|(id, requests)| Some((id.clone(), requests.failing()?)));
    failing.take(SERVICES_MAX).collect()
}

/// The state of both rules for one service. Pure.
#[derive(Default)]
struct ServiceRequests {
    /// The time since the first reading, which does not jump with the clock.
    time: Duration,
    used_at: Duration,
    /// The versions of the replicas at the previous reading.
    versions: BTreeSet<u32>,
    error_rate: ErrorRate,
    no_success: NoSuccess,
    refusal_rate: RefusalRate,
}

impl ServiceRequests {
    /// Adds a reading, which is absent without traffic. `now` is in milliseconds since 1970-01-01 UTC.
    fn advance(&mut self, outcomes: Option<RequestOutcomes>, now: i64) {
        self.time += INTERVAL;
        let Some(mut outcomes) = outcomes else { return };
        // Failures without a known replica concern all versions. Those during a replacement are attributed to none, so
        // that new tasks do not inherit the errors of their predecessors.
        if self.versions != outcomes.versions {
            self.versions.clone_from(&outcomes.versions);
            outcomes.failed_versions.clear();
        } else if outcomes.failed_versions.is_empty() {
            outcomes.failed_versions.clone_from(&outcomes.versions);
        }
        self.used_at = self.time;
        self.error_rate.add(&outcomes, self.time, now);
        self.no_success.add(&outcomes, self.time, now);
        self.refusal_rate.add(&outcomes, self.time, now);
    }

    fn failing(&self) -> Option<FailingRequests> {
        let errors = self.error_rate.report(self.time);
        errors.or_else(|| self.no_success.report(self.time)).or_else(|| self.refusal_rate.report(self.time))
    }
}

/// Returns the most frequent faults, each with the sum of its counts.
fn most_frequent<'a>(faults: impl Iterator<Item = &'a (RequestFault, u64)>) -> Vec<(RequestFault, u64)> {
    let mut sums = problem::node_report::requests::sum_faults(faults);
    sums.truncate(NAMED_MAX);
    sums
}
