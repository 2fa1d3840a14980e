//! Detects outages: times without a leader that are long enough for managers to end their sessions. Pure.

use model::Timestamp;
use timing::{SessionTiming, Timing};

#[derive(Default)]
pub(crate) struct OutageDetector {
    leader_seen_at: Option<Timestamp>,
    ended_at: Option<Timestamp>,
}

impl OutageDetector {
    /// Records that there is a leader, and returns `true` if nodes may still be returning from an outage. A manager that has
    /// just started has to assume one.
    pub fn record_leader(&mut self, now: Timestamp) -> bool {
        let Some(previous) = self.leader_seen_at.replace(now) else { return true };
        if now.duration_since(previous) > SessionTiming::LEADERLESS_TIMEOUT_MIN {
            self.ended_at = Some(now);
        }
        self.ended_at.is_some_and(|time| now.duration_since(time) < Timing::OUTAGE_RECOVERY_TIME)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn start_and_a_long_time_without_a_leader_are_outages_unlike_an_election() {
        let mut detector = OutageDetector::default();
        let mut seconds = vec![0, 1, 3, 6, 8, 10, 12, 14, 16, 17];

        seconds.retain(|second| detector.record_leader(Timestamp(0).plus(Duration::from_secs(*second))));

        assert_eq!(seconds, [0, 6, 8, 10, 12, 14]);
    }
}
