//! Membership changes: joining, promotion to voter, and removal while a quorum is left.

use raft::StateRole;
use raft::eraftpb::{ConfChange, ConfChangeType};

use super::{Replica, Token};
use crate::member::{Member, MemberRole, Peer};
use crate::state_machine::StateMachine;

/// The number of entries by which a learner may lag behind the leader to count as caught up.
const CAUGHT_UP_WITHIN: u64 = 64;

/// The reason why a request was rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Refusal {
    NotLeader,
    /// Too many proposals are in flight, or leadership is being transferred. The request can be retried soon.
    Busy,
    /// Another membership change is pending. The request can be retried soon.
    ChangePending,
    /// The leader itself is to be removed, and must transfer leadership first.
    TransferLeadershipFirst,
    /// The change is not allowed. The text is shown to users.
    Forbidden(String),
}

/// The result of an accepted membership change.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum MembershipChange {
    /// The membership is already as requested.
    Nothing,
    /// The change was appended to the log; `complete` follows.
    Proposed,
}

impl<S: StateMachine> Replica<S> {
    /// Adds a member as a learner, or updates the address of a member.
    pub fn add(&mut self, token: Token, raft_id: u64, peer: Peer) -> Result<MembershipChange, Refusal> {
        self.check_can_change()?;
        if raft_id == 0 || peer.address.is_empty() || peer.node_id.is_empty() {
            let reason = "a manager that joins must name its raft id, node id and address";
            return Err(Refusal::Forbidden(reason.into()));
        }
        if self.membership.removed.contains(&raft_id) {
            let reason = format!(
                "manager {} (raft id {raft_id:x}) was removed from the cluster: it must leave and join again",
                peer.node_id
            );
            return Err(Refusal::Forbidden(reason));
        }
        if let Some(owner) = self.membership.peers.get(&raft_id).filter(|owner| owner.node_id != peer.node_id)
        {
            let reason = format!(
                "raft id {raft_id:x} belongs to manager {}: node {} cannot join with it",
                owner.node_id, peer.node_id
            );
            return Err(Refusal::Forbidden(reason));
        }
        let same_node =
            self.membership.peers.iter().find(|(_, other_peer)| other_peer.node_id == peer.node_id);
        if let Some(other) = same_node.map(|(other, _)| *other).filter(|other| *other != raft_id) {
            // The node has given up its former membership with the log of it, or it would not ask for a new
            // one.
            self.remove(token, other)?;
            return Err(Refusal::ChangePending);
        }
        if self.membership.peers.get(&raft_id) == Some(&peer) {
            return Ok(MembershipChange::Nothing);
        }
        let kind = if self.membership.is_voter(raft_id) {
            ConfChangeType::AddNode
        } else {
            ConfChangeType::AddLearnerNode
        };
        self.propose_change(kind, raft_id, peer.encode())?;
        self.wait_for_last(token);
        Ok(MembershipChange::Proposed)
    }

    /// Removes a member, unless the remaining members would have no quorum.
    pub fn remove(&mut self, token: Token, raft_id: u64) -> Result<MembershipChange, Refusal> {
        self.check_can_change()?;
        if !self.membership.peers.contains_key(&raft_id) {
            return Ok(MembershipChange::Nothing);
        }
        self.check_quorum_without(raft_id)?;
        if raft_id == self.raft_id {
            return Err(Refusal::TransferLeadershipFirst);
        }
        self.propose_change(ConfChangeType::RemoveNode, raft_id, Vec::new())?;
        self.wait_for_last(token);
        Ok(MembershipChange::Proposed)
    }

    /// Transfers leadership to the given voter, or to the one with the most complete log.
    pub fn transfer_leadership(&mut self, to: Option<u64>) -> Result<(), Refusal> {
        if self.node.raft.state != StateRole::Leader {
            return Err(Refusal::NotLeader);
        }
        let to = to
            .or_else(|| self.successor_with_space().or_else(|| self.best_successor(|_| true)))
            .filter(|to| self.membership.is_voter(*to));
        let Some(to) = to else {
            return Err(Refusal::Forbidden("no other reachable manager can lead".into()));
        };
        self.node.transfer_leader(to);
        Ok(())
    }

    /// Transfers leadership to a member whose disk is not full. Returns `false` if there is none.
    pub fn transfer_leadership_if_possible(&mut self) -> bool {
        if !self.is_leader() {
            return false;
        }
        if self.node.raft.lead_transferee.is_some() {
            return true;
        }
        let Some(to) = self.successor_with_space() else { return false };
        tracing::warn!(
            to = %format_args!("{to:x}"),
            "no space left on the disk of this manager: another one takes over, until it fails itself"
        );
        self.node.transfer_leader(to);
        true
    }

    /// Records whether the disk of a member is full.
    pub fn set_disk_full(&mut self, raft_id: u64, is_full: bool) {
        if is_full {
            self.full_disks.insert(raft_id);
        } else {
            self.full_disks.remove(&raft_id);
        }
    }

    fn successor_with_space(&self) -> Option<u64> {
        self.best_successor(|raft_id| !self.full_disks.contains(&raft_id))
    }

    fn best_successor(&self, can_lead: impl Fn(u64) -> bool) -> Option<u64> {
        let progress = self.node.raft.prs();
        let others = self.membership.conf_state.voters.iter().copied().filter(|id| *id != self.raft_id);
        others
            .filter(|id| self.is_reachable(*id) && can_lead(*id))
            .max_by_key(|id| progress.get(*id).map(|progress| progress.matched))
    }

    /// Promotes a learner that has caught up to a voter, one at a time.
    pub(super) fn promote(&mut self) {
        if self.check_can_change().is_err() {
            return;
        }
        let last = self.node.raft.raft_log.last_index();
        let progress = self.node.raft.prs();
        let caught_up = self.membership.conf_state.learners.iter().copied().find(|id| {
            progress.get(*id).is_some_and(|progress| {
                progress.recent_active && progress.matched > 0 && progress.matched + CAUGHT_UP_WITHIN >= last
            })
        });
        let Some(raft_id) = caught_up else { return };
        let Some(peer) = self.membership.peers.get(&raft_id) else { return };
        // Nobody waits for this change: the next tick retries it.
        let _ = self.propose_change(ConfChangeType::AddNode, raft_id, peer.encode());
    }

    fn check_can_change(&self) -> Result<(), Refusal> {
        if !self.is_ready_leader() {
            return Err(Refusal::NotLeader);
        }
        if self.node.raft.has_pending_conf() {
            return Err(Refusal::ChangePending);
        }
        Ok(())
    }

    fn propose_change(
        &mut self,
        kind: ConfChangeType,
        raft_id: u64,
        context: Vec<u8>,
    ) -> Result<(), Refusal> {
        let mut change = ConfChange::default();
        change.set_change_type(kind);
        change.node_id = raft_id;
        change.context = context.into();
        self.node.propose_conf_change(Vec::new(), change).map_err(|_| Refusal::Busy)
    }

    fn check_quorum_without(&self, raft_id: u64) -> Result<(), Refusal> {
        let name = self.membership.peers.get(&raft_id).map_or("", |peer| peer.node_id.as_str());
        let voters = &self.membership.conf_state.voters;
        if !voters.contains(&raft_id) {
            return Ok(());
        }
        let remaining: Vec<u64> = voters.iter().copied().filter(|id| *id != raft_id).collect();
        if remaining.is_empty() {
            let reason = format!("node {name} is the last manager: the cluster would be lost with it");
            return Err(Refusal::Forbidden(reason));
        }
        let needed = remaining.len() / 2 + 1;
        let reachable = remaining.iter().filter(|id| self.is_reachable(**id)).count();
        if reachable < needed {
            let reason = format!(
                "removing manager {name} would lose the quorum: of the {} managers left {needed} must be \
                 reachable, and {reachable} {}",
                remaining.len(),
                if reachable == 1 { "is" } else { "are" }
            );
            return Err(Refusal::Forbidden(reason));
        }
        Ok(())
    }

    /// Resets the time of last contact when this replica becomes the leader. Followers do not exchange
    /// messages, so each member is given an election timeout.
    pub(super) fn reset_last_contact(&mut self) {
        let now = self.ticks;
        self.last_contact = self.membership.peers.keys().map(|raft_id| (*raft_id, now)).collect();
    }

    /// Returns `true` if this replica received a message from a member within an election timeout.
    pub fn is_reachable(&self, raft_id: u64) -> bool {
        let elapsed =
            self.last_contact.get(&raft_id).map_or(self.ticks, |last_contact| self.ticks - last_contact);
        match self.leader() {
            _ if raft_id == self.raft_id => true,
            // Members that run answer each request for a pre-vote.
            None => elapsed < (self.config.election_ticks_max + self.config.election_ticks / 2) as u64,
            Some(leader) if leader != raft_id && !self.is_leader() => true,
            Some(_) => elapsed < self.config.election_ticks as u64,
        }
    }

    pub fn members(&self) -> Vec<Member> {
        self.membership
            .peers
            .iter()
            .map(|(raft_id, peer)| Member {
                raft_id: *raft_id,
                node_id: peer.node_id.clone(),
                address: peer.address.clone(),
                role: match self.membership.is_voter(*raft_id) {
                    true => MemberRole::Voter,
                    false => MemberRole::Learner,
                },
                is_reachable: self.is_reachable(*raft_id),
            })
            .collect()
    }
}
