//! The recent requests of a service, in words.

use std::cmp::Reverse;

use client::{EngineClient, Route};
use engine_json::extension::{INTERVAL_SECONDS, IngressPoint, UsageReport};

/// The number of intervals that are shown: five minutes.
const SLOTS: usize = 30;
const STATUSES_MAX: usize = 6;

/// Returns the lines on the requests of a service. It has none without an HTTP port, or if the daemon refuses the request.
pub(super) async fn fetch(engine: &EngineClient, service: &str) -> String {
    // The decoder of `get` accepts no numbers as keys.
    let body = engine.get_raw(Route::new("/drover/usage").with("service", service)).await.unwrap_or_default();
    serde_json::from_slice(&body).ok().and_then(|report| describe(&report)).unwrap_or_default()
}

fn describe(report: &UsageReport) -> Option<String> {
    let (mut sum, mut seconds) = (IngressPoint::default(), 0);
    for point in report.ingress.values().rev().take(SLOTS) {
        sum.add(point);
        seconds += INTERVAL_SECONDS;
    }
    let latency = |percent| {
        let bounds = &report.duration_bounds;
        Some(match bounds.get(sum.percentile_bucket(percent)?) {
            Some(bound) => format!("up to {bound} s"),
            None => format!("over {} s", bounds.last()?),
        })
    };
    let (median, slowest) = (latency(50)?, latency(99)?);
    let mut statuses = Vec::from_iter(&sum.statuses);
    statuses.sort_by_key(|(_, count)| Reverse(**count));
    let statuses = statuses.iter().take(STATUSES_MAX).map(|(status, count)| format!("{status}: {count}"));
    let (rate, statuses) = (sum.requests as f64 / seconds as f64, Vec::from_iter(statuses).join(", "));
    Some(format!(
        "Requests: {rate:.2} per second in the last {seconds} s\nStatuses: {statuses}\nLatency:  median {median}, 99 % {slowest}\n"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_intervals_are_summed_and_a_service_without_http_has_no_lines() {
        let point = IngressPoint {
            requests: 10,
            errors: 1,
            durations: vec![6, 3, 1],
            statuses: [(200, 2), (301, 7), (502, 1)].into(),
        };
        let ingress = (0..100).map(|slot| (slot, point.clone())).collect();
        let report = UsageReport { ingress, duration_bounds: vec![0.1, 10.0], ..UsageReport::default() };

        assert_eq!(
            describe(&report).unwrap(),
            "Requests: 1.00 per second in the last 300 s\nStatuses: 301: 210, 200: 60, 502: 30\n\
             Latency:  median up to 0.1 s, 99 % over 10 s\n"
        );
        assert_eq!(describe(&UsageReport::default()), None);
    }
}
