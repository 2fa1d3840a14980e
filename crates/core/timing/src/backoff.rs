//! Exponential backoff.

use std::time::Duration;

/// The pauses between attempts: they begin with `min`, and double up to `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    pub min: Duration,
    pub max: Duration,
}

impl Backoff {
    /// Returns the pause after this number of consecutive failures.
    pub fn after(self, failures: u32) -> Duration {
        self.min.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(self.max)
    }

    /// Returns between a half and all of that pause, so that many clients do not retry at the same moment. `jitter` is a
    /// random number from 0 to 1.
    pub fn with_jitter(self, failures: u32, jitter: f64) -> Duration {
        self.after(failures).mul_f64(0.5 + jitter.clamp(0.0, 1.0) / 2.0)
    }

    /// Returns the pause that follows this one.
    pub fn next(self, previous: Duration) -> Duration {
        previous.saturating_mul(2).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_doubles_up_to_the_limit() {
        let backoff = Backoff { min: Duration::from_millis(100), max: Duration::from_secs(4) };

        let pauses = [0, 1, 2, 6, 7, u32::MAX].map(|failures| backoff.after(failures).as_millis());

        assert_eq!(pauses, [100, 100, 200, 3200, 4000, 4000]);
        assert!((1..10).all(|failures| backoff.next(backoff.after(failures)) == backoff.after(failures + 1)));
        assert_eq!([0.0, 1.0].map(|jitter| backoff.with_jitter(2, jitter).as_millis()), [100, 200]);
    }
}
