//! The section of the node's report about services whose requests fail.

mod failure_detector;
mod refused_requests;
mod streak;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use blocking_task::spawn_blocking;
use problem::node_report::Reporter;
use problem::node_report::requests::FailingRequests;

use crate::Networks;
use failure_detector::FailureDetector;

/// The time between two readings of the proxy.
const INTERVAL: Duration = Duration::from_secs(2);
const SERVICES_MAX: usize = 100;

impl Networks {
    /// Keeps the section of the report about requests current.
    pub async fn report_requests_forever(&self, reporter: &Reporter) -> Infallible {
        let (mut detectors, mut last) = (BTreeMap::<String, FailureDetector>::new(), None);
        loop {
            let dataplane = self.dataplane.clone();
            let taken = spawn_blocking(move || dataplane.take_outcomes()).await;
            let mut outcomes = taken.ok().and_then(Result::ok).unwrap_or_default();
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
            for service in outcomes.keys() {
                detectors.entry(service.clone()).or_default();
            }
            detectors.retain(|service, detector| {
                detector.advance(outcomes.remove(service), now);
                !detector.is_unused()
            });
            let section = section(&detectors);
            if last.as_ref() != Some(&section) {
                reporter.update(|report| report.requests = section.clone());
                last = Some(section);
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

fn section(detectors: &BTreeMap<String, FailureDetector>) -> BTreeMap<String, FailingRequests> {
    let failing = detectors
        .iter()
        .filter_map(|(service, detector)| Some((service.clone(), detector.failing()?.clone())));
    let streaks = detectors
        .iter()
        .filter_map(|(service, detector)| Some((service.clone(), detector.streak()?.clone())));
    failing.chain(streaks).take(SERVICES_MAX).collect()
}
