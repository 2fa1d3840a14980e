//! Planned restarts: a node whose daemon has announced one is not down before its deadline.
//!
//! Any manager stores the deadline, and removes it when the node opens its next session. The leader removes one that has passed,
//! and one whose node sends heartbeats: an announcement can be committed late.

use std::collections::BTreeMap;

use consensus::{Proposer, UpdateError};
use model::{Node, NodeId, NodeState, Timestamp};
use store::{Change, View};
use timing::Timing;
use tonic::Status;

/// Stores the deadline of a node's restart.
pub(crate) async fn begin(proposer: &Proposer, node: NodeId, deadline: Timestamp) -> Result<(), Status> {
    let stored =
        proposer.update(|view| Ok::<_, UpdateError>(Vec::from_iter(begin_change(view, node, deadline))));
    let view = stored.await.map_err(|error| Status::unavailable(error.to_string()))?;
    match view.node(node).map(|node| node.status.state) {
        Some(NodeState::Ready) => Ok(()),
        Some(NodeState::Down | NodeState::Unknown | NodeState::Disconnected) => {
            Err(Status::failed_precondition("this node is not ready"))
        }
        None => Err(Status::permission_denied(format!("node {node} is not part of this cluster"))),
    }
}

/// Removes the deadline that a node had when it opened a session.
pub(crate) async fn end(proposer: Proposer, node: NodeId, deadline: Timestamp) {
    let stored =
        proposer.update(|view| Ok::<_, UpdateError>(Vec::from_iter(end_change(view, node, deadline))));
    if let Err(error) = stored.await {
        tracing::debug!(%node, %error, "could not store the end of a restart");
    }
}

/// A deadline is not extended, so that a daemon that keeps restarting without a session goes down.
fn begin_change(view: &View, node: NodeId, deadline: Timestamp) -> Option<Change> {
    let node = view.node(node).filter(|node| node.status.state == NodeState::Ready)?;
    node.status.restart_deadline.is_none().then(|| Change::Put(with_deadline(node, Some(deadline)).into()))
}

/// Another deadline belongs to a later restart.
fn end_change(view: &View, node: NodeId, deadline: Timestamp) -> Option<Change> {
    let node = view.node(node).filter(|node| node.status.restart_deadline == Some(deadline))?;
    Some(Change::Put(with_deadline(node, None).into()))
}

pub(crate) fn with_deadline(node: &Node, deadline: Option<Timestamp>) -> Node {
    let mut node = node.clone();
    node.status.restart_deadline = deadline;
    node
}

/// The restarts that the leader has seen at its last check.
#[derive(Debug, Clone, Default)]
pub(crate) struct Restarts(BTreeMap<NodeId, Restart>);

#[derive(Debug, Clone, Copy)]
struct Restart {
    deadline: Timestamp,
    first_seen_at: Timestamp,
    is_awaited: bool,
}

impl Restarts {
    /// Follows the view, and returns the nodes whose restart a session has ended. Their heartbeats may not have arrived yet.
    pub fn update(
        &mut self,
        view: &View,
        timing: Timing,
        last_heartbeats: &BTreeMap<NodeId, Timestamp>,
        now: Timestamp,
    ) -> Vec<NodeId> {
        let is_ready = |id| view.node(id).is_some_and(|node| node.status.state == NodeState::Ready);
        let mut previous = std::mem::take(&mut self.0);
        for node in view.restarting_nodes() {
            let Some(deadline) = node.status.restart_deadline else { continue };
            let known = previous.remove(&node.id).filter(|restart| restart.deadline == deadline);
            let first_seen_at = known.map_or(now, |restart| restart.first_seen_at);
            // The clock of the manager that has stored the deadline may be ahead.
            let end = deadline.min(first_seen_at.plus(timing.session.restart_timeout()));
            let stale_until = first_seen_at.plus(timing.restart_heartbeat_window());
            let has_returned = last_heartbeats.get(&node.id).is_some_and(|last| *last > stale_until);
            let is_awaited = is_ready(node.id) && now < end && !has_returned;
            self.0.insert(node.id, Restart { deadline, first_seen_at, is_awaited });
        }
        previous.retain(|id, restart| restart.is_awaited && is_ready(*id));
        previous.into_keys().collect()
    }

    /// Returns `true` if the silence of the node is expected.
    pub fn is_awaited(&self, node: NodeId) -> bool {
        self.0.get(&node).is_some_and(|restart| restart.is_awaited)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use testkit::notation;

    use super::*;
    use crate::Liveness;

    #[derive(Debug, Clone, Copy)]
    enum Event {
        /// With the deadline.
        Announce(u64),
        /// With the deadline that the session has seen.
        Open(u64),
        Heartbeat,
        NewLeader,
    }
    use Event::{Announce, Heartbeat, NewLeader, Open};

    /// Returns the second at which a node is down whose regular heartbeats end at 10.
    fn down_at(events: &[(u64, Event)]) -> u64 {
        let at = |second| Timestamp(0).plus(Duration::from_secs(second));
        let (mut view, id) = (notation::parse("node a"), notation::node("a").id);
        let mut liveness = Liveness::new(at(0));
        liveness.record_heartbeat(id, at(10));
        let mut down_at = None;
        for second in 10..100 {
            for (_, event) in events.iter().filter(|(time, _)| *time == second) {
                let mut change = None;
                match *event {
                    Announce(deadline) => change = begin_change(&view, id, at(deadline)),
                    Open(deadline) => change = end_change(&view, id, at(deadline)),
                    Heartbeat => liveness.record_heartbeat(id, at(second)),
                    NewLeader => liveness = Liveness::new(at(second)),
                }
                if let Some(change) = change {
                    view.apply_unchecked(&change);
                }
            }
            for change in liveness.changes(&view, at(second)) {
                view.apply_unchecked(&change);
            }
            down_at = down_at.or(view.down_nodes().next().map(|_| second));
            if down_at.is_some() {
                assert_eq!(
                    (view.down_nodes().count(), view.restarting_nodes().count()),
                    (1, 0),
                    "{events:?}"
                );
            }
        }
        down_at.unwrap()
    }

    #[test]
    fn restarting_node_is_down_at_its_deadline_or_as_usual_after_its_return() {
        let announced = (11, Announce(41));
        let cases: [(_, &[_], _); 12] = [
            ("no announcement", &[], 14),
            ("no return", &[announced], 41),
            ("too late", &[(15, Announce(45))], 14),
            ("repeated", &[announced, (30, Announce(60))], 41),
            ("clock ahead", &[(11, Announce(3600))], 41),
            ("stale heartbeat", &[announced, (13, Heartbeat)], 41),
            ("session before its heartbeat", &[announced, (20, Open(41))], 24),
            ("session with an older manager", &[announced, (20, Heartbeat)], 24),
            ("second restart", &[announced, (20, Open(41)), (20, Announce(50)), (21, Heartbeat)], 50),
            ("late end of the first restart", &[announced, (12, Open(35))], 41),
            ("new leader", &[announced, (12, NewLeader)], 41),
            ("new leader at the deadline", &[announced, (40, NewLeader)], 47),
        ];

        for (name, events, expected) in cases {
            assert_eq!(down_at(events), expected, "{name}");
        }
    }
}
