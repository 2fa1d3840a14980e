//! Tracks which assignments the nodes of this manager's sessions have applied. Pure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::NodeId;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionId {
    pub node: NodeId,
    pub number: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// All changes up to this log index were sent to all subscribed sessions.
    sent_index: u64,
    last_number: u64,
    sessions: BTreeMap<SessionId, SessionProgress>,
}

#[derive(Debug, Default)]
struct SessionProgress {
    is_subscribed: bool,
    /// The last acknowledgement. The agent does not repeat it for another assignment with the same log index.
    acknowledged: u64,
    /// Unacknowledged assignments that affect networks, oldest first, each with the log index that was sent before it.
    unacknowledged: VecDeque<(u64, u64)>,
}

impl Progress {
    pub fn open(&mut self, node: NodeId) -> SessionId {
        self.last_number += 1;
        let id = SessionId { node, number: self.last_number };
        self.sessions.insert(id, SessionProgress::default());
        id
    }

    pub fn close(&mut self, id: SessionId) {
        self.sessions.remove(&id);
    }

    /// Records an assignment that affects networks, as the complete set at the start of a subscription does.
    pub fn assignment_sent(&mut self, id: SessionId, log_index: u64) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let before = if std::mem::replace(&mut session.is_subscribed, true) { self.sent_index } else { 0 };
        if session.acknowledged != log_index {
            session.unacknowledged.push_back((log_index, before));
        }
    }

    /// Records that a session gets no further changes.
    pub fn unsubscribed(&mut self, id: SessionId) {
        self.sessions.entry(id).and_modify(|session| session.is_subscribed = false);
    }

    /// Records that all changes up to this log index were sent.
    pub fn all_sent(&mut self, log_index: u64) {
        self.sent_index = log_index;
    }

    /// Records that a node has applied all assignments up to this log index.
    pub fn applied(&mut self, id: SessionId, log_index: u64) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        session.acknowledged = log_index;
        while session.unacknowledged.front().is_some_and(|(open, _)| *open <= log_index) {
            session.unacknowledged.pop_front();
        }
    }

    /// Returns the ordered nodes, and the log index up to which all of them have applied the changes that concern them. If a
    /// node has two sessions, one of them is stale and has not been closed yet, so the later log index counts.
    /// Nodes that are down are left out, since their connections may take long to time out.
    pub fn summary(&self, down: &BTreeSet<NodeId>) -> (Vec<NodeId>, u64) {
        let applied_index = |session: &SessionProgress| match session.unacknowledged.front() {
            Some((_, before)) => *before,
            None if session.is_subscribed => self.sent_index,
            None => 0,
        };
        let live = self.sessions.iter().filter(|(id, _)| !down.contains(&id.node));
        let sessions: Vec<_> = live.map(|(id, it)| (id.node, applied_index(it))).collect();
        let nodes = || sessions.chunk_by(|a, b| a.0 == b.0).filter_map(|of_node| of_node.iter().max());
        (nodes().map(|(node, _)| *node).collect(), nodes().map(|(_, index)| *index).min().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [NodeId; 2] = [NodeId::from_bits(1), NodeId::from_bits(2)];

    #[test]
    fn sent_index_counts_once_it_is_applied() {
        let mut progress = Progress::default();
        let id = progress.open(NODES[0]);
        progress.all_sent(5);
        assert_eq!(progress.summary(&[].into()).1, 0);
        progress.assignment_sent(id, 5);
        assert_eq!(
            progress.summary(&[].into()).1,
            0,
            "nothing is known of a node before it has applied its first set"
        );
        progress.applied(id, 5);
        assert_eq!(progress.summary(&[].into()).1, 5);

        progress.all_sent(8);
        assert_eq!(progress.summary(&[].into()).1, 8, "nothing of it concerned the node");
        for log_index in [9, 12] {
            progress.assignment_sent(id, log_index);
            progress.all_sent(log_index + 2);
        }
        assert_eq!(progress.summary(&[].into()).1, 8);
        progress.applied(id, 9);
        assert_eq!(progress.summary(&[].into()).1, 11);
        progress.applied(id, 12);
        assert_eq!(progress.summary(&[].into()).1, 14);

        progress.unsubscribed(id);
        progress.all_sent(20);
        assert_eq!(progress.summary(&[].into()).1, 0, "it has missed changes");
    }

    #[test]
    fn acknowledgement_from_the_previous_session_counts_for_the_same_log_index() {
        let mut progress = Progress::default();
        let id = progress.open(NODES[0]);
        progress.applied(id, 5);
        progress.all_sent(5);

        progress.assignment_sent(id, 5);

        assert_eq!(progress.summary(&[].into()).1, 5);
    }

    #[test]
    fn manager_reports_its_slowest_node_and_ignores_stale_sessions() {
        let mut progress = Progress::default();
        let [stale, current, other] = [0, 0, 1].map(|node| progress.open(NODES[node]));
        progress.all_sent(9);
        [stale, current, other].into_iter().for_each(|id| progress.assignment_sent(id, 9));

        progress.applied(current, 9);
        assert_eq!(progress.summary(&[].into()), (NODES.to_vec(), 0));
        assert_eq!(progress.summary(&[NODES[1]].into()), (vec![NODES[0]], 9));
        progress.close(other);
        assert_eq!(progress.summary(&[].into()), (vec![NODES[0]], 9));
    }
}
