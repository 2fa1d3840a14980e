//! Histograms of durations.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::{Family, LabelSet};

/// The upper bounds of the buckets of all histograms, in seconds.
pub const DURATION_BOUNDS_SECONDS: [f64; 16] =
    [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0];
const BUCKETS: usize = DURATION_BOUNDS_SECONDS.len() + 1;

/// A histogram of durations, to which any thread adds.
#[derive(Debug)]
pub struct DurationHistogram {
    counts: [AtomicU64; BUCKETS],
    microseconds: AtomicU64,
}

impl DurationHistogram {
    /// Creates an empty histogram.
    pub const fn new() -> Self {
        Self { counts: [const { AtomicU64::new(0) }; BUCKETS], microseconds: AtomicU64::new(0) }
    }

    /// Adds a duration.
    pub fn observe(&self, duration: Duration) {
        let seconds = duration.as_secs_f64();
        let bucket = DURATION_BOUNDS_SECONDS.partition_point(|bound| *bound < seconds);
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        self.microseconds.fetch_add(duration.as_micros() as u64, Ordering::Relaxed);
    }

    /// Returns the number of durations up to each bound that are above the previous one, and finally of longer ones.
    pub fn counts(&self) -> Vec<u64> {
        self.counts.iter().map(|count| count.load(Ordering::Relaxed)).collect()
    }

    /// Returns the sum of all durations in seconds.
    pub fn seconds(&self) -> f64 {
        self.microseconds.load(Ordering::Relaxed) as f64 / 1e6
    }

    /// Writes the histogram as a sample.
    pub fn write(&self, family: &mut Family<'_>, labels: &LabelSet) {
        family.histogram(labels, &DURATION_BOUNDS_SECONDS, &self.counts(), self.seconds());
    }
}

impl Default for DurationHistogram {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_belong_to_their_bucket() {
        let histogram = DurationHistogram::new();

        for milliseconds in [0, 1, 2, 10_000, 60_000] {
            histogram.observe(Duration::from_millis(milliseconds));
        }

        assert_eq!(histogram.counts(), [2, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 1, 0, 0]);
        assert!((histogram.seconds() - 70.003).abs() < 1e-6);
    }
}
