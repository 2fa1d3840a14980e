//! Members of the Raft group, as recorded in the log.

use std::collections::{BTreeMap, BTreeSet};

use model::NodeId;
use raft::eraftpb::{ConfChange, ConfChangeType, ConfState};

use crate::codec::{Reader, Writer};
use crate::log::Position;

/// The role of a member in quorums.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberRole {
    /// Votes, and counts for the quorum.
    Voter,
    /// Receives the log without a vote, and is promoted once it has caught up.
    Learner,
}

/// A member of the Raft group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub raft_id: u64,
    pub node_id: String,
    /// The address at which it is reached, as `host:port`.
    pub address: String,
    pub role: MemberRole,
    /// `true` if this manager received a message from it within an election timeout. A follower, which hears
    /// from the leader only, reports the other followers as reachable while it has a leader.
    pub is_reachable: bool,
}

impl Member {
    /// Returns `true` if it is a voter and thus counts for the quorum.
    pub fn is_voter(&self) -> bool {
        self.role == MemberRole::Voter
    }
}

/// Returns the Raft id of a node: the lower half of its node id, plus the number of its demotions.
pub fn raft_id(node: NodeId, demotions: u32) -> u64 {
    (node.bits() as u64).wrapping_add(demotions.into()).max(1)
}

/// Returns `true` if a node has this Raft id after some number of demotions.
pub(crate) fn is_raft_id_of(node: NodeId, raft_id: u64) -> bool {
    u32::try_from(raft_id.wrapping_sub(node.bits() as u64)).is_ok()
}

/// The node and the address of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Peer {
    pub node_id: String,
    pub address: String,
}

impl Peer {
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.bytes(self.node_id.as_bytes());
        writer.bytes(self.address.as_bytes());
        writer.0
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut from = Reader(bytes);
        Some(Self { node_id: from.text()?, address: from.text()? })
    }
}

/// The membership after some entry: raft's configuration, the members' addresses, and the removed members.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Membership {
    pub conf_state: ConfState,
    pub peers: BTreeMap<u64, Peer>,
    /// Raft ids that must not be reused: the votes they once gave could break an election.
    pub removed: BTreeSet<u64>,
    /// Those of them that `ForceNewCluster` removed, without a majority, and where the log ended that it went on from.
    pub force_removed: BTreeMap<u64, Position>,
}

impl Membership {
    pub fn alone(raft_id: u64, peer: Peer) -> Self {
        let mut conf = ConfState::default();
        conf.voters.push(raft_id);
        Self { conf_state: conf, peers: [(raft_id, peer)].into(), ..Self::default() }
    }

    pub fn is_voter(&self, raft_id: u64) -> bool {
        self.conf_state.voters.contains(&raft_id)
    }

    /// Records the member that a configuration change adds or removes. `conf_state` itself comes from raft.
    pub fn record(&mut self, change: &ConfChange) {
        match change.change_type {
            ConfChangeType::AddNode | ConfChangeType::AddLearnerNode => {
                if let Some(peer) = Peer::decode(&change.context) {
                    self.peers.insert(change.node_id, peer);
                }
            }
            ConfChangeType::RemoveNode => {
                self.peers.remove(&change.node_id);
                self.removed.insert(change.node_id);
            }
        }
    }

    pub fn encode(&self, writer: &mut Writer) {
        writer.numbers(self.conf_state.voters.iter().copied());
        writer.numbers(self.conf_state.learners.iter().copied());
        writer.numbers(self.removed.iter().copied());
        writer.number(self.peers.len() as u64);
        for (raft_id, peer) in &self.peers {
            writer.number(*raft_id);
            writer.bytes(&peer.encode());
        }
        writer.number(self.force_removed.len() as u64);
        for (raft_id, end) in &self.force_removed {
            writer.number(*raft_id);
            writer.number(end.index);
            writer.number(end.term);
        }
    }

    pub fn decode(from: &mut Reader<'_>) -> Option<Self> {
        let (voters, learners) = (from.numbers()?, from.numbers()?);
        let conf = ConfState { voters, learners, ..ConfState::default() };
        let removed = from.numbers()?.into_iter().collect();
        let peers = (0..from.count()?)
            .map(|_| Some((from.number()?, Peer::decode(from.bytes()?)?)))
            .collect::<Option<_>>()?;
        // Former versions wrote nothing after this point.
        let count = if from.0.is_empty() { 0 } else { from.count()? };
        let force_removed = (0..count)
            .map(|_| Some((from.number()?, Position { index: from.number()?, term: from.number()? })))
            .collect::<Option<_>>()?;
        Some(Self { conf_state: conf, peers, removed, force_removed })
    }
}
