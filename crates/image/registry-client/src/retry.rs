//! Retries with exponential backoff and jitter.

use std::time::Duration;

use timing::Backoff;

use crate::error::Error;

const BACKOFF: Backoff = Backoff { min: Duration::from_millis(250), max: Duration::from_secs(30) };

/// The limits for retries of an operation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RetryPolicy {
    pub(crate) attempts_max: u32,
    /// The longest `Retry-After` that is waited for. Quotas that last for hours are reported instead.
    pub(crate) retry_after_max: Duration,
}

impl RetryPolicy {
    /// The number of attempts is Docker's.
    pub(crate) const DEFAULT: Self = Self { attempts_max: 5, retry_after_max: Duration::from_secs(60) };
    /// For mirrors: the next source is better than a long wait.
    pub(crate) const MIRROR: Self = Self { attempts_max: 2, retry_after_max: Duration::from_secs(1) };

    /// Returns the delay after a number of failures, or `None` if there is no further attempt. `jitter` is from 0 to 1,
    /// so that many nodes do not retry at the same time.
    fn delay(&self, failures: u32, retry_after: Duration, jitter: f64) -> Option<Duration> {
        if failures >= self.attempts_max || retry_after > self.retry_after_max {
            return None;
        }
        Some(retry_after + BACKOFF.with_jitter(failures + 1, jitter))
    }
}

/// The state of an operation that is retried after transient errors.
#[derive(Debug)]
pub(crate) struct RetryState {
    policy: RetryPolicy,
    failures: u32,
    was_connected: bool,
}

impl RetryState {
    pub(crate) fn new(policy: RetryPolicy) -> Self {
        Self { policy, failures: 0, was_connected: false }
    }

    /// Records progress: later errors do not count as repetitions of earlier ones.
    pub(crate) fn record_progress(&mut self) {
        (self.failures, self.was_connected) = (0, true);
    }

    /// Records that a connection to the registry was established, without progress of the operation. Connection errors
    /// are then worth a retry.
    pub(crate) fn record_connection(&mut self) {
        self.was_connected = true;
    }

    /// Waits before the next attempt. Returns the error if it is permanent or a limit is reached.
    pub(crate) async fn back_off(&mut self, error: Error) -> Result<(), Error> {
        self.failures += 1;
        let can_retry = error.is_transient() || (self.was_connected && error.is_connection_error());
        let delay = self.policy.delay(self.failures, error.retry_after().unwrap_or_default(), rand::random());
        let Some(delay) = delay.filter(|_| can_retry) else { return Err(error) };
        tracing::info!(attempt = self.failures, ?delay, %error, "retrying a request to the registry");
        tokio::time::sleep(delay).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_grows_up_to_a_limit_and_is_added_to_retry_after() {
        let policy = RetryPolicy { attempts_max: 100, ..RetryPolicy::DEFAULT };
        let delay_ms = |failures, retry_after, jitter| {
            policy.delay(failures, Duration::from_secs(retry_after), jitter).map(|delay| delay.as_millis())
        };

        assert_eq!(
            [delay_ms(1, 0, 0.0), delay_ms(1, 0, 1.0), delay_ms(3, 0, 1.0)],
            [250, 500, 2000].map(Some)
        );
        assert_eq!(delay_ms(99, 0, 1.0), Some(30_000));
        assert_eq!(delay_ms(1, 60, 0.0), Some(60_250));
        assert_eq!([delay_ms(1, 61, 0.0), delay_ms(100, 0, 0.0)], [None, None]);
    }
}
