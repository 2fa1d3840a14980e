//! The times in which a manager was too busy to hear nodes, like the local health of Lifeguard. Pure.
//!
//! Overloaded managers need time in proportion to the nodes that they have to hear again. `extension` decides both invariants:
//!
//! * Safety: no healthy node is down while they hear the first within [`EXTENSION_BASE`], and another per [`EXTENSION_PER_NODE`].
//! * Failover: no overload delays the detection of a dead node for longer than that takes, or than [`EXTENSION_MAX`].

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use model::{NodeId, Timestamp};
use timing::SessionTiming;

/// The scheduling delay from which sessions can fail: their first read waits about five times, and has a second.
const DELAY_MIN: Duration = Duration::from_millis(200);
/// An overload lasts for this multiple of a delay, since the handshakes in progress wait as often.
const RECOVERY_FACTOR: u32 = 4;
pub(crate) const RECOVERY_TIME_MAX: Duration = Duration::from_secs(10);
const EXTENSION_BASE: Duration = Duration::from_secs(10);
const EXTENSION_PER_NODE: Duration = Duration::from_secs(2);
/// A node is missing from this time after its usual timeout. That is later than an ordinary reconnection, as all nodes may need
/// after an election, and earlier than the end of [`EXTENSION_BASE`].
pub(crate) const MISSING_AFTER: Duration = Duration::from_secs(5);
/// Managers that stay overloaded still have to replace the tasks of failed nodes.
const EXTENSION_MAX: Duration = Duration::from_secs(300);

/// Returns the time for which a manager counts as overloaded after a scheduling delay.
pub(crate) fn recovery_time(delay: Duration) -> Duration {
    if delay < DELAY_MIN { Duration::ZERO } else { (delay * RECOVERY_FACTOR).min(RECOVERY_TIME_MAX) }
}

/// Returns the excused part of a silence, from its overloaded time and the most nodes that were missing at once, with this one.
fn extension(overloaded: Duration, missing_peak: u32) -> Duration {
    // An exponential backoff is about as long as the failures before it.
    let backoff = overloaded.min(SessionTiming::BACKOFF_MAX);
    (overloaded + backoff).min(extension_max(missing_peak))
}

/// Returns the same for an overload that does not end.
pub(crate) fn extension_max(missing_peak: u32) -> Duration {
    (EXTENSION_BASE + EXTENSION_PER_NODE * missing_peak.saturating_sub(1)).min(EXTENSION_MAX)
}

/// A manager, as another one or itself sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Manager {
    /// In failure detection, this is the leader.
    Local,
    Follower(NodeId),
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Overloads {
    /// The recent times in which these managers were overloaded, in order and without overlaps.
    times: VecDeque<(Range<Timestamp>, BTreeSet<Manager>)>,
    /// The numbers of missing nodes that have not been reached again, in order of time and thus descending.
    peaks: Vec<(Timestamp, u32)>,
}

impl Overloads {
    pub fn record(&mut self, time: Range<Timestamp>, managers: BTreeSet<Manager>) {
        self.times.retain(|(earlier, _)| time.end < earlier.end.plus(EXTENSION_MAX * 2));
        if managers.is_empty() {
            return;
        }
        match self.times.back_mut() {
            Some((last, known)) if last.end >= time.start && *known == managers => last.end = time.end,
            Some(_) | None => self.times.push_back((time, managers)),
        }
    }

    pub fn record_missing(&mut self, nodes: u32, now: Timestamp) {
        self.peaks.retain(|(_, peak)| *peak > nodes);
        self.peaks.push((now, nodes));
    }

    /// Returns the part of a silence that counts towards the timeout.
    pub fn counted_silence(&self, start: Timestamp, now: Timestamp) -> Duration {
        let overloaded = self.since(start).map(|(time, _)| time.end.duration_since(time.start.max(start)));
        let peak = self.peaks.iter().find(|(time, _)| *time > start).map_or(0, |(_, peak)| *peak);
        now.duration_since(start).saturating_sub(extension(overloaded.sum(), peak))
    }

    /// Returns the managers whose overload excuses a part of a silence.
    pub fn causes(&self, start: Timestamp) -> BTreeSet<Manager> {
        self.since(start).flat_map(|(_, managers)| managers).copied().collect()
    }

    fn since(&self, start: Timestamp) -> impl Iterator<Item = &(Range<Timestamp>, BTreeSet<Manager>)> {
        self.times.iter().rev().take_while(move |(time, _)| time.end > start)
    }
}

#[cfg(test)]
mod tests;
