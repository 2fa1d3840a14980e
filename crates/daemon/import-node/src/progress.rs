//! Progress messages of long transfers.

use std::time::{Duration, Instant};

use engine_json::Progress;
use tokio::sync::mpsc;

const INTERVAL: Duration = Duration::from_secs(2);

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
        if self.reported_at.elapsed() >= INTERVAL {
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
