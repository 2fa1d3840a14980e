//! Progress messages of long transfers.

use std::time::{Duration, Instant};

use engine_json::Progress;
use tokio::sync::mpsc;

const INTERVAL: Duration = Duration::from_secs(2);
/// Smaller amounts show only that a transfer has begun, as after dockerd has prepared an archive.
const REPORTED_BYTES_MIN: i64 = 1_000_000;

/// Sends at most one message per interval, so that a short transfer has none.
pub(crate) struct Reporter {
    id: String,
    sender: mpsc::Sender<Progress>,
    copied_bytes: i64,
    reported_at: Instant,
}

impl Reporter {
    pub fn new(id: &str, sender: mpsc::Sender<Progress>) -> Self {
        Self { id: id.to_owned(), sender, copied_bytes: 0, reported_at: Instant::now() }
    }

    pub fn add_bytes(&mut self, bytes: usize) {
        self.copied_bytes += bytes as i64;
        if self.copied_bytes >= REPORTED_BYTES_MIN && self.reported_at.elapsed() >= INTERVAL {
            self.report(&format!("Copying {}: {} so far", self.id, format::size::decimal(self.copied_bytes)));
        }
    }

    pub fn report(&mut self, status: &str) {
        if self.reported_at.elapsed() >= INTERVAL {
            self.reported_at = Instant::now();
            let message = Progress { id: self.id.clone(), status: status.to_owned(), ..Progress::default() };
            // A client that does not read must not delay the transfer.
            let _ = self.sender.try_send(message);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_bytes_after_a_slow_start_are_not_reported() {
        let (sender, mut receiver) = mpsc::channel(2);
        let mut reporter = Reporter::new("db", sender);
        reporter.reported_at -= INTERVAL;

        reporter.add_bytes(6);
        reporter.add_bytes(1_999_994);

        assert_eq!(receiver.try_recv().unwrap().status, "Copying db: 2MB so far");
    }
}
