//! The logical clock of Raft, which runs more slowly between distant managers.
//!
//! raft-rs counts the election timeout, the leader's check of its quorum and a transfer of leadership in ticks, whose
//! numbers are fixed at its start. Safety depends on none of them, so that managers need not agree on the speed.

use std::time::Duration;

use crate::config::Config;

/// The round trips by which the election timeout grows: enough for an election, and for two retransmissions of a heartbeat.
const ELECTION_ROUND_TRIPS: u32 = 5;

pub(crate) struct ElectionClock {
    /// The lower end of the election timeout in a LAN.
    timeout: Duration,
    /// The progress towards the next logical tick, which is due at the extended timeout.
    progress: Duration,
}

impl ElectionClock {
    pub fn new(config: &Config) -> Self {
        let ticks = u32::try_from(config.election_ticks).unwrap_or(u32::MAX);
        Self { timeout: config.tick * ticks, progress: Duration::ZERO }
    }

    /// Advances by one tick of real time, and returns `true` if a logical tick is due.
    pub fn advance(&mut self, round_trip: Duration) -> bool {
        self.progress += self.timeout;
        let remainder = self.progress.checked_sub(self.timeout + round_trip * ELECTION_ROUND_TRIPS);
        self.progress = remainder.unwrap_or(self.progress);
        remainder.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_timeout_grows_by_five_round_trips() {
        for (round_trip_ms, timeout_ms) in [(0, 1000), (160, 1800), (600, 4000)] {
            let mut clock = ElectionClock::new(&Config::default());

            let tenth_tick = (1..100).filter(|_| clock.advance(Duration::from_millis(round_trip_ms))).nth(9);

            assert_eq!(tenth_tick, Some(timeout_ms / 100));
        }
    }
}
