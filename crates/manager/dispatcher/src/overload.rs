//! The times in which a manager was too busy to hear nodes, like the local health of Lifeguard. Pure.
//!
//! Invariant: the silence of a node is excused only by the overload of a manager that could have caused it. That is the leader,
//! the manager of its session, or any manager if the node has lost its session through a manager's fault and has to reconnect.
//! `Overloads::possible_causes` alone decides this.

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
/// Managers that stay overloaded still have to replace the tasks of failed nodes.
const EXTENSION_MAX: Duration = Duration::from_secs(300);

/// Returns the time for which a manager counts as overloaded after a scheduling delay.
pub(crate) fn recovery_time(delay: Duration) -> Duration {
    if delay < DELAY_MIN { Duration::ZERO } else { (delay * RECOVERY_FACTOR).min(RECOVERY_TIME_MAX) }
}

/// A manager, as another one or itself sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Manager {
    /// In failure detection, this is the leader.
    Local,
    Follower(NodeId),
}

/// A time in which the leader has not heard a node.
pub(crate) struct Silence {
    pub time: Range<Timestamp>,
    /// The manager of the node's last session. Absent if that manager has failed, or if this leader knows of no session.
    pub session: Option<Manager>,
}

/// The recent times in which these managers were overloaded, in order and without overlaps.
#[derive(Debug, Clone, Default)]
pub(crate) struct Overloads(VecDeque<(Range<Timestamp>, BTreeSet<Manager>)>);

impl Overloads {
    pub fn record(&mut self, time: Range<Timestamp>, managers: BTreeSet<Manager>) {
        self.0.retain(|(earlier, _)| time.end < earlier.end.plus(EXTENSION_MAX * 2));
        if managers.is_empty() {
            return;
        }
        match self.0.back_mut() {
            Some((last, known)) if last.end >= time.start && *known == managers => last.end = time.end,
            Some(_) | None => self.0.push_back((time, managers)),
        }
    }

    /// Returns the part of a silence in which a healthy node would have been heard.
    pub fn counted_silence(&self, silence: &Silence) -> Duration {
        let overloaded = self.overloaded_time(silence.time.start, self.possible_causes(silence));
        // An exponential backoff is about as long as the failures before it.
        let backoff = overloaded.min(SessionTiming::BACKOFF_MAX);
        silence
            .time
            .end
            .duration_since(silence.time.start)
            .saturating_sub((overloaded + backoff).min(EXTENSION_MAX))
    }

    /// Returns the managers whose overload excuses a part of a silence.
    pub fn causes(&self, silence: &Silence) -> BTreeSet<Manager> {
        let overloaded = self.since(silence.time.start).flat_map(|(_, managers)| managers).copied();
        overloaded.filter(self.possible_causes(silence)).collect()
    }

    /// Returns the test of whether the overload of a manager could have caused a silence.
    fn possible_causes(&self, silence: &Silence) -> impl Fn(&Manager) -> bool + use<> {
        let session = silence.session;
        let carries_heartbeats =
            move |manager: &Manager| *manager == Manager::Local || Some(*manager) == session;
        // No timeout ends a session during a shorter overload.
        let may_reconnect = session.is_none()
            || self.overloaded_time(silence.time.start, carries_heartbeats) >= SessionTiming::PING_TIMEOUT;
        move |manager: &Manager| may_reconnect || carries_heartbeats(manager)
    }

    fn overloaded_time(&self, start: Timestamp, is_selected: impl Fn(&Manager) -> bool) -> Duration {
        let selected = self.since(start).filter(|(_, managers)| managers.iter().any(&is_selected));
        selected.map(|(time, _)| time.end.duration_since(time.start.max(start))).sum()
    }

    fn since(&self, start: Timestamp) -> impl Iterator<Item = &(Range<Timestamp>, BTreeSet<Manager>)> {
        self.0.iter().rev().take_while(move |(time, _)| time.end > start)
    }
}

#[cfg(test)]
mod tests;
