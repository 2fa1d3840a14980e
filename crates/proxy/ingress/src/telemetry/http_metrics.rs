//! Metrics of the requests on an HTTP port: how many had which status, and how long they took.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_text::DurationHistogram;
use serde::{Deserialize, Serialize};

/// The first and the last status that are counted by themselves.
const STATUS_MIN: u16 = 100;
const STATUSES: usize = 500;

/// The metrics of an HTTP port since it was opened.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct HttpCounters {
    /// The number of requests by status; 499 if the client left before there was a response.
    pub statuses: BTreeMap<u16, u64>,
    /// The number of requests whose duration is up to each of [`prometheus_text::DURATION_BOUNDS_SECONDS`] and above the
    /// previous one, and finally of longer ones.
    pub durations: Vec<u64>,
    /// The sum of all durations.
    pub seconds: f64,
}

/// The counters behind [`HttpCounters`], shared by all worker threads.
#[derive(Debug)]
pub struct HttpMetrics {
    statuses: Box<[AtomicU64]>,
    durations: DurationHistogram,
}

impl Default for HttpMetrics {
    fn default() -> HttpMetrics {
        HttpMetrics {
            statuses: (0..STATUSES).map(|_| AtomicU64::new(0)).collect(),
            durations: DurationHistogram::new(),
        }
    }
}

impl HttpMetrics {
    pub fn record(&self, status: u16, duration: Duration) {
        let index = usize::from(status.saturating_sub(STATUS_MIN)).min(STATUSES - 1);
        self.statuses[index].fetch_add(1, Ordering::Relaxed);
        self.durations.observe(duration);
    }

    pub fn counters(&self) -> HttpCounters {
        let counts = self.statuses.iter().map(|count| count.load(Ordering::Relaxed));
        HttpCounters {
            statuses: (STATUS_MIN..).zip(counts).filter(|(_, count)| *count > 0).collect(),
            durations: self.durations.counts(),
            seconds: self.durations.seconds(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_counted_by_status_and_duration() {
        let metrics = HttpMetrics::default();

        for (status, milliseconds) in [(200, 1), (200, 2), (404, 60_000), (599, 0), (700, 0)] {
            metrics.record(status, Duration::from_millis(milliseconds));
        }

        let HttpCounters { statuses, durations, seconds: _ } = metrics.counters();
        assert_eq!(statuses, [(200, 2), (404, 1), (599, 2)].into());
        assert_eq!(durations.iter().sum::<u64>(), 5);
    }
}
