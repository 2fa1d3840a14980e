//! The times in which a manager was too busy to hear nodes. They do not count as silence, like the local health of Lifeguard.
//! Pure.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use model::Timestamp;
use timing::SessionTiming;

/// The scheduling delay from which sessions can fail: their first read waits about five times, and has a second.
const DELAY_MIN: Duration = Duration::from_millis(200);
/// An overload lasts for this multiple of a delay, since the handshakes in progress wait as often.
const RECOVERY_FACTOR: u32 = 4;
pub(crate) const RECOVERY_TIME_MAX: Duration = Duration::from_secs(10);
/// Managers that stay overloaded still have to replace the tasks of failed nodes.
const EXTENSION_MAX: Duration = Duration::from_secs(300);
/// The fewest attempts to open a session for which a node is awaited.
const ATTEMPTS_MIN: u32 = 3;

/// Returns the silence that an overload explains while all other nodes are heard: a failed attempt with each manager.
pub(crate) fn single_node_extension(timing: SessionTiming, managers: usize) -> Duration {
    let attempt = SessionTiming::BACKOFF_MAX + timing.queueing_delay + timing.open_timeout();
    attempt * ATTEMPTS_MIN.max(managers as u32)
}

/// Returns the time for which a manager counts as overloaded after a scheduling delay.
pub(crate) fn recovery_time(delay: Duration) -> Duration {
    if delay < DELAY_MIN { Duration::ZERO } else { (delay * RECOVERY_FACTOR).min(RECOVERY_TIME_MAX) }
}

/// The recent overloads of all managers, in order and without overlaps.
#[derive(Debug, Clone, Default)]
pub(crate) struct Overloads(VecDeque<Range<Timestamp>>);

impl Overloads {
    pub fn record(&mut self, time: Range<Timestamp>) {
        self.0.retain(|earlier| time.end < earlier.end.plus(EXTENSION_MAX * 2));
        match self.0.back_mut() {
            Some(last) if last.end >= time.start => last.end = time.end,
            Some(_) | None => self.0.push_back(time),
        }
    }

    /// Returns the part of a silence in which a healthy node would have been heard.
    pub fn counted_silence(&self, silence: Range<Timestamp>) -> Duration {
        let overloads = self.0.iter().rev().take_while(|time| time.end > silence.start);
        let overloaded: Duration =
            overloads.map(|time| time.end.duration_since(time.start.max(silence.start))).sum();
        // An exponential backoff is about as long as the failures before it.
        let backoff = overloaded.min(SessionTiming::BACKOFF_MAX);
        silence.end.duration_since(silence.start).saturating_sub((overloaded + backoff).min(EXTENSION_MAX))
    }
}
