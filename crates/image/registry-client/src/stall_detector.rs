//! Detection of stalled transfers.

use std::future::Future;
use std::time::{Duration, Instant};

/// The minimum of bytes per timeout. Below it a transfer counts as stalled even if data arrives regularly: a layer
/// would take days.
pub(crate) const BYTES_PER_TIMEOUT_MIN: u64 = 1024;

/// The error of a stalled transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stalled;

/// A detector of transfers that make no or almost no progress.
///
/// Only the time spent waiting for the peer counts. The time in which the peer waits for this process, for example
/// because the disk is slow, does not.
#[derive(Debug)]
pub(crate) struct StallDetector {
    timeout: Duration,
    waited: Duration,
    received_bytes: u64,
}

impl StallDetector {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self { timeout, waited: Duration::ZERO, received_bytes: 0 }
    }

    /// Waits for the next event from the peer. Fails if the transfer has stalled.
    pub(crate) async fn wait<T>(&mut self, next: impl Future<Output = T>) -> Result<T, Stalled> {
        let mut next = std::pin::pin!(next);
        loop {
            let start = Instant::now();
            let result = tokio::time::timeout(self.timeout.saturating_sub(self.waited), &mut next).await;
            self.waited += start.elapsed();
            let is_stalled = self.end_window();
            match result {
                Ok(item) => return Ok(item),
                Err(_elapsed) if is_stalled => return Err(Stalled),
                Err(_elapsed) => {}
            }
        }
    }

    /// Records the number of bytes that were received.
    pub(crate) fn record(&mut self, bytes: usize) {
        self.received_bytes += bytes as u64;
    }

    /// Starts the next time window if the current one is over. Returns `true` if too little data was received in that
    /// one.
    fn end_window(&mut self) -> bool {
        if self.waited < self.timeout {
            return false;
        }
        self.waited = Duration::ZERO;
        std::mem::take(&mut self.received_bytes) < BYTES_PER_TIMEOUT_MIN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(60);

    #[tokio::test]
    async fn stalled_stream_is_detected() {
        let mut detector = StallDetector::new(TIMEOUT);

        assert_eq!(detector.wait(std::future::pending::<()>()).await, Err(Stalled));
    }

    #[tokio::test]
    async fn slow_stream_is_detected_and_pauses_are_tolerated() {
        // A window that ends together with a chunk has no verdict, which is frequent on a loaded machine.
        for (bytes, chunks, expected) in [(1, 2000, Err(Stalled)), (100_000, 20, Ok(()))] {
            let mut detector = StallDetector::new(TIMEOUT);
            let mut outcome = Ok(());

            for _ in 0..chunks {
                outcome = detector.wait(tokio::time::sleep(Duration::from_millis(10))).await;
                detector.record(bytes);
                if outcome.is_err() {
                    break;
                }
            }

            assert_eq!(outcome, expected, "{bytes} bytes at a time");
        }
    }
}
