//! The section of the node's report about services whose requests fail.

mod refusals;
mod streak;
#[cfg(test)]
mod tests;
mod watch;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use blocking_task::spawn_blocking;
use problem::node_report::Reporter;
use problem::node_report::requests::FailingRequests;

use crate::Networks;
use watch::Watch;

/// The time between two readings of the proxy.
const INTERVAL: Duration = Duration::from_secs(2);
const SERVICES_MAX: usize = 100;

impl Networks {
    /// Keeps the section of the report about requests current.
    pub async fn report_requests_forever(&self, reporter: &Reporter) -> Infallible {
        let (mut watches, mut last) = (BTreeMap::<String, Watch>::new(), None);
        loop {
            let dataplane = self.dataplane.clone();
            let taken = spawn_blocking(move || dataplane.take_outcomes()).await;
            let mut outcomes = taken.ok().and_then(Result::ok).unwrap_or_default();
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
            for service in outcomes.keys() {
                watches.entry(service.clone()).or_default();
            }
            watches.retain(|service, watch| {
                watch.advance(outcomes.remove(service), now);
                !watch.is_unused()
            });
            let section = section(&watches);
            if last.as_ref() != Some(&section) {
                reporter.update(|report| report.requests = section.clone());
                last = Some(section);
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

fn section(watches: &BTreeMap<String, Watch>) -> BTreeMap<String, FailingRequests> {
    let failing =
        watches.iter().filter_map(|(service, watch)| Some((service.clone(), watch.failing()?.clone())));
    let streaks =
        watches.iter().filter_map(|(service, watch)| Some((service.clone(), watch.streak()?.clone())));
    failing.chain(streaks).take(SERVICES_MAX).collect()
}
