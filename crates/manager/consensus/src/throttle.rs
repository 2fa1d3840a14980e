//! Rate limits for what follows a commit, while entries are applied at a high rate. Pure.
//!
//! Each commit wakes every loop that watches the state, and makes the leader send its commit index to the followers, which
//! respond. For a sequence of small writes, that costs more than replicating them. So while a manager is busy, both happen
//! once per interval. The commit index then usually travels with the next entry. Occasional writes are not delayed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raft::eraftpb::{Message, MessageType};

/// The number of entries within one tick from which a manager is busy, until the end of the next tick.
const BUSY_ENTRIES: u64 = 16;
/// The time for which anything is deferred.
const INTERVAL: Duration = Duration::from_millis(5);
/// The same under heavy load, where it has to span several batches of proposals.
const HEAVY_LOAD_INTERVAL: Duration = Duration::from_millis(25);
const HEAVY_LOAD_ENTRIES: u64 = 128;

pub(crate) struct Throttle {
    applied: u64,
    /// What happened since the last tick.
    current: TickCounters,
    previous: TickCounters,
    /// The latest append without entries for each follower.
    commit_messages: BTreeMap<u64, Message>,
    is_notification_deferred: bool,
    flushed_at: Instant,
}

#[derive(Default)]
struct TickCounters {
    entries: u64,
    has_forwarded_proposal: bool,
}

/// What was deferred and is now due.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Deferred {
    pub messages: Vec<Message>,
    pub has_notification: bool,
}

impl Throttle {
    pub fn new(applied: u64, now: Instant) -> Self {
        Self {
            applied,
            current: TickCounters::default(),
            previous: TickCounters::default(),
            commit_messages: BTreeMap::new(),
            is_notification_deferred: false,
            flushed_at: now,
        }
    }

    pub fn tick(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }

    pub fn record_applied(&mut self, applied: u64) {
        self.current.entries += applied - std::mem::replace(&mut self.applied, applied);
    }

    /// Records a proposal of a follower, which answers its client only once it has learnt of the commit.
    pub fn record_forwarded_proposal(&mut self) {
        self.current.has_forwarded_proposal = true;
    }

    pub fn is_busy(&self) -> bool {
        self.entries_per_tick() >= BUSY_ENTRIES
    }

    fn entries_per_tick(&self) -> u64 {
        self.current.entries.max(self.previous.entries)
    }

    /// Returns `true` if watchers are to be notified of applied entries at once. Otherwise the notification is deferred.
    pub fn admit_notification(&mut self) -> bool {
        self.is_notification_deferred = self.is_busy();
        !self.is_notification_deferred
    }

    /// Returns what is to be sent at once in place of a message. Raft tolerates any delay or loss of messages.
    pub fn admit_message(&mut self, message: Message) -> impl Iterator<Item = Message> + use<> {
        let is_append = message.msg_type == MessageType::MsgAppend;
        // A later append has the commit index as well.
        let earlier = self.commit_messages.remove(&message.to).filter(|_| !is_append);
        let is_awaited = self.current.has_forwarded_proposal || self.previous.has_forwarded_proposal;
        if is_append && message.entries.is_empty() && self.is_busy() && !is_awaited {
            self.commit_messages.insert(message.to, message);
            return None.into_iter().chain(None);
        }
        earlier.into_iter().chain(Some(message))
    }

    /// Returns the time at which something deferred is due.
    pub fn deadline(&self) -> Option<Instant> {
        let interval =
            if self.entries_per_tick() < HEAVY_LOAD_ENTRIES { INTERVAL } else { HEAVY_LOAD_INTERVAL };
        (self.is_notification_deferred || !self.commit_messages.is_empty())
            .then(|| self.flushed_at + interval)
    }

    pub fn take_due(&mut self, now: Instant) -> Deferred {
        if self.deadline().is_none_or(|deadline| now < deadline) {
            return Deferred::default();
        }
        self.flushed_at = now;
        Deferred {
            messages: std::mem::take(&mut self.commit_messages).into_values().collect(),
            has_notification: std::mem::take(&mut self.is_notification_deferred),
        }
    }
}

#[cfg(test)]
mod tests {
    use raft::eraftpb::Entry;

    use super::*;

    fn busy(now: Instant) -> Throttle {
        let mut throttle = Throttle::new(0, now);
        throttle.record_applied(BUSY_ENTRIES);
        throttle
    }

    fn commit(to: u64, commit: u64) -> Message {
        Message { msg_type: MessageType::MsgAppend, to, commit, ..Message::default() }
    }

    fn admit(throttle: &mut Throttle, message: &Message) -> Vec<Message> {
        throttle.admit_message(message.clone()).collect()
    }

    #[test]
    fn occasional_writes_are_not_delayed() {
        let mut throttle = Throttle::new(100, Instant::now());

        for ticks in 1..5 {
            throttle.record_applied(100 + ticks * (BUSY_ENTRIES - 1));

            assert!(throttle.admit_notification());
            assert_eq!(admit(&mut throttle, &commit(2, 1)), [commit(2, 1)]);
            assert_eq!(throttle.deadline(), None);
            throttle.tick();
        }
    }

    #[test]
    fn manager_is_busy_until_a_quiet_tick_has_passed() {
        let mut throttle = busy(Instant::now());

        throttle.tick();
        assert!(throttle.is_busy());
        throttle.tick();
        assert!(!throttle.is_busy());
    }

    #[test]
    fn deferred_messages_are_due_once_after_the_interval() {
        let now = Instant::now();
        let mut throttle = busy(now);

        assert!(!throttle.admit_notification());
        for message in [commit(2, 7), commit(3, 7), commit(2, 8)] {
            assert_eq!(admit(&mut throttle, &message), []);
        }

        assert_eq!(throttle.take_due(now + INTERVAL / 2), Deferred::default());
        let messages = vec![commit(2, 8), commit(3, 7)];
        assert_eq!(throttle.take_due(now + INTERVAL), Deferred { messages, has_notification: true });
        assert_eq!(throttle.deadline(), None);
    }

    #[test]
    fn heavy_load_has_a_longer_interval() {
        let now = Instant::now();
        let mut throttle = busy(now);

        throttle.record_applied(HEAVY_LOAD_ENTRIES);

        assert!(!throttle.admit_notification());
        assert_eq!(throttle.deadline(), Some(now + HEAVY_LOAD_INTERVAL));
    }

    #[test]
    fn append_replaces_the_deferred_commit_and_other_messages_follow_it() {
        let mut throttle = busy(Instant::now());
        let append = Message { entries: vec![Entry::default()].into(), ..commit(2, 7) };
        let read = Message { msg_type: MessageType::MsgReadIndexResp, to: 3, ..Message::default() };
        admit(&mut throttle, &commit(2, 7));
        admit(&mut throttle, &commit(3, 7));

        assert_eq!(admit(&mut throttle, &append), [append]);
        assert_eq!(admit(&mut throttle, &read), [commit(3, 7), read]);
        assert_eq!(throttle.deadline(), None);
    }

    #[test]
    fn commits_are_not_deferred_while_followers_forward_proposals() {
        let mut throttle = busy(Instant::now());

        throttle.record_forwarded_proposal();
        throttle.tick();

        assert_eq!(admit(&mut throttle, &commit(2, 7)), [commit(2, 7)]);
    }
}
