//! The pause between two rounds of assignments. Pure.
//!
//! A message costs about the same for one change and for hundreds. So under sustained writes, a token bucket limits the rate
//! of messages, and changes accumulate meanwhile. Occasional changes are sent at once.

use std::time::Duration;

use model::{Node, NodeState};
use store::{Difference, Object, View};
use tokio::time::Instant;

/// The inverse of the sustained rate.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(1);
/// The messages per session that the bucket holds. A new replica of a published service needs two.
const BURST_PER_SESSION: usize = 3;
/// Bounds the delay of assignments and leases on a manager with thousands of sessions.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The interval of messages, and the longest pause, while the only changes are joins. Each join concerns all nodes.
const JOIN_MESSAGE_INTERVAL: Duration = Duration::from_millis(8);
const JOIN_PAUSE_MAX: Duration = Duration::from_secs(5);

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

/// Returns the time for which joins accumulate after a round with this many messages.
pub(crate) fn join_pause(messages: usize) -> Duration {
    (JOIN_MESSAGE_INTERVAL * u32::try_from(messages).unwrap_or(u32::MAX)).min(JOIN_PAUSE_MAX)
}

/// Returns `true` if two views differ, and only in nodes that are joining.
pub(crate) fn has_only_joins(before: &View, after: &View) -> bool {
    let is_joining = |node: &Node| {
        node.status.state == NodeState::Unknown || node.number.is_none() || node.description.is_none()
    };
    let is_join = |difference: &Difference| match difference.sides() {
        (None, Some(Object::Node(_))) => true,
        (Some(Object::Node(old)), Some(_)) => is_joining(old),
        (_, _) => false,
    };
    if before.has_same_nodes(after) || before.task_count() != after.task_count() {
        return false;
    }
    store::differences(before, after).iter().all(is_join)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_of_a_node_does_not_wait_for_joins() {
        let before = testkit::notation::parse("node a");
        let mut after = before.clone();
        for name in ["b", "c"] {
            after.apply_unchecked(&store::Change::Put(testkit::notation::node(name).into()));
        }
        assert!(has_only_joins(&before, &after));

        after.apply_unchecked(&store::Change::Delete(
            before.node_ids().next().unwrap().into(),
            model::Version(0),
        ));
        assert!(!has_only_joins(&before, &after));
    }

    #[test]
    fn bursts_pass_and_sustained_broadcasts_wait_for_at_most_two_seconds() {
        for (sessions, pause_ms) in [(4, 4), (1000, 1000), (10_000, 2000)] {
            let mut now = Instant::now();
            let mut pacing = Pacing::new(now);
            let pauses = [(); 6].map(|()| {
                let pause = pacing.record(sessions, sessions, now);
                now += pause;
                pause.as_millis()
            });

            assert_eq!(pauses, [0, 0, 0, pause_ms, pause_ms, pause_ms]);
            assert_eq!(pacing.record(sessions, sessions, now + Duration::from_secs(40)), Duration::ZERO);
        }
    }
}
