//! Eviction: decides whether this member was removed when another member rejects it.
//!
//! A group removes a member by an entry that a majority keeps, so that one member's word is enough.
//! `ForceNewCluster` removes members without a majority. They accept that only if they have nothing
//! that it lacks: a majority that lives on keeps what it acknowledged.

use std::collections::BTreeSet;

use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeType, Entry, EntryType, Message, MessageType};

use super::Replica;
use crate::log::Position;
use crate::state_machine::StateMachine;

/// The members that reject this one, and the reason for its eviction.
#[derive(Default)]
pub(super) struct Refusals {
    refused_by: BTreeSet<u64>,
    is_force_removed: bool,
}

/// The facts that decide whether a rejected member was removed.
struct Evidence<'a> {
    voters: &'a [u64],
    refused_by: &'a BTreeSet<u64>,
    /// `true` if its own log has an entry that removes it and is not applied yet.
    holds_removal: bool,
    has_leader: bool,
    last_write: Position,
    /// The fork point of the new cluster's log, or [`Position::MAX`] if a majority removed this member.
    /// Former versions do not send it.
    fork_point: Option<Position>,
}

impl Evidence<'_> {
    fn is_removed(&self) -> bool {
        let refusals = self.voters.iter().filter(|voter| self.refused_by.contains(voter)).count();
        let is_majority = refusals + usize::from(self.holds_removal) > self.voters.len() / 2;
        let is_confirmed = self.fork_point == Some(Position::MAX)
            || !self.has_leader
                && self.fork_point.is_some_and(|fork_point| fork_point.is_up_to_date_with(self.last_write));
        self.voters.is_empty() || is_majority || is_confirmed
    }
}

impl<S: StateMachine> Replica<S> {
    /// Records that a member rejects this one. Returns `true` if this one was removed from the group.
    pub fn record_refusal(&mut self, raft_id: u64, fork_point: Option<Position>) -> bool {
        let is_first = self.refusals.refused_by.insert(raft_id);
        let log = self.node.store();
        let evidence = Evidence {
            voters: &self.membership.conf_state.voters,
            refused_by: &self.refusals.refused_by,
            holds_removal: log.after(self.applied.index).any(|entry| removes(entry, self.raft_id)),
            has_leader: self.leader().is_some(),
            last_write: log.last_write(),
            fork_point,
        };
        let is_removed = evidence.is_removed();
        if is_removed {
            self.refusals.is_force_removed |= fork_point.is_some_and(|position| position != Position::MAX);
        } else if is_first {
            let reason = match fork_point {
                Some(_) => {
                    "it was made a cluster of its own by --force-new-cluster, without entries that this one has"
                }
                None => "it gives no reason, and no majority confirms the removal",
            };
            tracing::warn!(
                by = %format_args!("{raft_id:x}"), reason,
                "a manager refuses this one as removed: this one stays in its group. Run `drover swarm leave --force` on \
                 the nodes of the cluster that is to go, then let them join the other one"
            );
        }
        is_removed
    }

    /// Returns whether `ForceNewCluster` on another member removed this one, without a majority.
    pub fn is_force_removed(&self) -> bool {
        self.refusals.is_force_removed
    }

    /// Returns a message without effect to every other voter. The answer tells a removed member of its
    /// removal before it can elect a leader together with others that were removed.
    pub fn probes(&self) -> Vec<Message> {
        let others = self.membership.conf_state.voters.iter().filter(|voter| **voter != self.raft_id);
        others
            .map(|voter| {
                let mut probe = Message { to: *voter, from: self.raft_id, ..Message::default() };
                probe.set_msg_type(MessageType::MsgHeartbeatResponse);
                probe
            })
            .collect()
    }
}

fn removes(entry: &Entry, raft_id: u64) -> bool {
    let mut change = ConfChange::default();
    entry.entry_type == EntryType::EntryConfChange
        && change.merge_from_bytes(&entry.data).is_ok()
        && change.change_type == ConfChangeType::RemoveNode
        && change.node_id == raft_id
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(term: u64, index: u64) -> Position {
        Position { index, term }
    }

    #[test]
    fn only_a_majority_evicts_a_member_with_divergent_entries() {
        let base = Evidence {
            voters: &[1, 2, 3],
            refused_by: &BTreeSet::from([1]),
            holds_removal: false,
            has_leader: false,
            last_write: at(3, 50),
            fork_point: Some(at(2, 90)),
        };
        let two = BTreeSet::from([1, 2]);

        let cases = [
            ("one that was forced lacks a write", false, Evidence { ..base }),
            ("a majority says so", true, Evidence { refused_by: &two, ..base }),
            ("strangers are no majority", false, Evidence { refused_by: &BTreeSet::from([1, 8, 9]), ..base }),
            ("one says so, and the own log", true, Evidence { holds_removal: true, ..base }),
            ("the group removed it", true, Evidence { fork_point: Some(Position::MAX), ..base }),
            ("everything is there", true, Evidence { fork_point: Some(at(3, 50)), ..base }),
            (
                "everything is there, but its group lives",
                false,
                Evidence { fork_point: Some(at(3, 50)), has_leader: true, ..base },
            ),
            ("a former version says so alone", false, Evidence { fork_point: None, ..base }),
            ("it never had a group", true, Evidence { voters: &[], fork_point: None, ..base }),
        ];

        for (name, expected, evidence) in cases {
            assert_eq!(evidence.is_removed(), expected, "{name}");
        }
    }
}
