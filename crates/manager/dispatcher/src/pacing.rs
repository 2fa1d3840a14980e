//! The pause between two rounds of assignments. Pure.
//!
//! A message costs about the same for one change and for hundreds. So under sustained writes, a token bucket limits the rate
//! of messages, and changes accumulate meanwhile. Occasional changes are sent at once.

use std::time::Duration;

use tokio::time::Instant;

/// The inverse of the sustained rate.
const MESSAGE_INTERVAL: Duration = Duration::from_micros(500);
/// The messages per session that the bucket holds. A new replica of a published service needs two.
const BURST_PER_SESSION: usize = 3;
/// Bounds the delay of assignments and leases on a manager with thousands of sessions.
const PAUSE_MAX: Duration = Duration::from_secs(1);

pub(crate) struct Pacing {
    /// The time at which the bucket is full again.
    full_at: Instant,
}

impl Pacing {
    pub fn new(now: Instant) -> Self {
        Self { full_at: now }
    }

    /// Records a round with this many messages, and returns the pause before the next one.
    pub fn record(&mut self, messages: usize, sessions: usize, now: Instant) -> Duration {
        let time_for = |messages: usize| MESSAGE_INTERVAL * u32::try_from(messages).unwrap_or(u32::MAX);
        let limit = now + time_for(sessions * BURST_PER_SESSION);
        self.full_at = (self.full_at.max(now) + time_for(messages)).min(limit + PAUSE_MAX);
        self.full_at.saturating_duration_since(limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bursts_pass_and_sustained_broadcasts_wait_for_at_most_a_second() {
        for (sessions, pause_ms) in [(4, 2), (1000, 500), (10_000, 1000)] {
            let mut now = Instant::now();
            let mut pacing = Pacing::new(now);
            let pauses = [(); 6].map(|()| {
                let pause = pacing.record(sessions, sessions, now);
                now += pause;
                pause.as_millis()
            });

            assert_eq!(pauses, [0, 0, 0, pause_ms, pause_ms, pause_ms]);
            assert_eq!(pacing.record(sessions, sessions, now + Duration::from_secs(20)), Duration::ZERO);
        }
    }
}
