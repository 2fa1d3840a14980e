//! The time of log entries, which does not go back with the clock of a host or with a change of the leader.
//!
//! Planning orders tasks by these times and counts delays from them. A time in the future would hold restarts and updates
//! until the leader's clock has reached it.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use model::Timestamp;

/// The largest lead over the wall clock. It covers a hardware clock in local time; a clock with a wrong date would
/// otherwise determine all times for years.
const LEAD_MAX: Duration = Duration::from_secs(24 * 3600);

/// A clock that is never behind a time that it has seen. While it is ahead of the wall clock, it runs at half speed.
#[derive(Debug, Clone, Default)]
pub struct LogClock {
    /// The latest time, and when it was seen.
    latest: Arc<Mutex<Option<(Timestamp, Instant)>>>,
}

impl LogClock {
    /// Records the time of an entry.
    pub(crate) fn observe(&self, time: Timestamp) {
        self.advance(time, Duration::MAX, Instant::now());
    }

    /// Returns the current time, given that of the wall clock.
    pub(crate) fn now(&self, wall: Timestamp) -> Timestamp {
        self.advance(wall, LEAD_MAX, Instant::now())
    }

    fn advance(&self, time: Timestamp, lead_max: Duration, now: Instant) -> Timestamp {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        let current = latest.map(|(latest, seen_at)| latest.plus(now.duration_since(seen_at) / 2));
        current.filter(|current| *current > time && current.duration_since(time) <= lead_max).unwrap_or_else(
            || {
                *latest = Some((time, now));
                time
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_slows_down_instead_of_going_back_unless_the_date_was_wrong() {
        let (clock, start) = (LogClock::default(), Instant::now());
        let at = |seconds| Timestamp(0).plus(Duration::from_secs(seconds));
        // Each case: the seconds that have passed, the wall clock, and the expected time.
        let cases = [
            (0, 1000, 1000),
            (10, 910, 1005),
            (100, 1000, 1050),
            (300, 1200, 1200),
            (310, 900_000, 900_000),
            (320, 1220, 1220),
        ];

        for (elapsed, wall, expected) in cases {
            let now = clock.advance(at(wall), LEAD_MAX, start + Duration::from_secs(elapsed));

            assert_eq!(now, at(expected), "after {elapsed} s");
        }
    }
}
