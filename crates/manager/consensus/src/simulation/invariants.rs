//! The invariants, and the history that they refer to.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use raft::eraftpb::{Message, MessageType};
use ring::aead::NONCE_LEN;

use super::violation::Violation;
use crate::disk::segment::{FRAME_HEAD_BYTES, HEADER_BYTES};
use crate::disk::wal;
use crate::log::Log;
use crate::member::Membership;
use crate::replica::Token;

/// The result of a check.
pub(super) type CheckResult<T = ()> = Result<T, Violation>;

/// The invariants of the whole group. The token of a write is also its content.
#[derive(Default)]
pub(super) struct Invariants {
    /// The leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// The longest sequence of writes that any member has applied.
    applied: Vec<(u64, Token)>,
    indexes: BTreeMap<Token, u64>,
    replaced: BTreeSet<Token>,
    /// The index of the latest acknowledged write.
    acknowledged: u64,
    /// The lowest index that a read may return: the highest one acknowledged when it started.
    reads: BTreeMap<Token, u64>,
}

impl Invariants {
    pub fn leader_count(&self) -> usize {
        self.leaders.len()
    }

    /// Election safety: a term has at most one leader.
    pub fn check_leader(&mut self, id: u64, term: u64) -> CheckResult {
        match *self.leaders.entry(term).or_insert(id) {
            leader if leader == id => Ok(()),
            other => Err(Violation::SecondLeader { term, other }),
        }
    }

    /// State machine safety: all members apply the same writes at the same indexes, each once. So none is lost.
    pub fn check_applied(&mut self, writes: &[(u64, Token)]) -> CheckResult {
        if let Some((own, other)) = writes.iter().zip(&self.applied).find(|(own, other)| own != other) {
            return Err(Violation::Diverged { own: *own, other: *other });
        }
        for (index, token) in writes.iter().skip(self.applied.len()) {
            if self.indexes.insert(*token, *index).is_some() || self.replaced.contains(token) {
                return Err(Violation::RepeatedWrite(*token));
            }
            self.applied.push((*index, *token));
        }
        Ok(())
    }

    pub fn check_acknowledged(&mut self, token: Token, index: u64) -> CheckResult {
        self.acknowledged = self.acknowledged.max(index);
        if self.indexes.get(&token) != Some(&index) {
            return Err(Violation::LostWrite { token, index });
        }
        Ok(())
    }

    pub fn check_replaced(&mut self, token: Token) -> CheckResult {
        self.replaced.insert(token);
        match self.indexes.get(&token) {
            Some(index) => Err(Violation::NotReplaced { token, index: *index }),
            None => Ok(()),
        }
    }

    pub fn start_read(&mut self, token: Token) {
        self.reads.insert(token, self.acknowledged);
    }

    /// Linearizability: a read sees every write that was acknowledged before it started.
    pub fn check_read(&mut self, token: Token, writes: &[(u64, Token)]) -> CheckResult {
        let least = self.reads.remove(&token).ok_or(Violation::RepeatedRead)?;
        let index = writes.last().map_or(0, |(index, _)| *index);
        if index < least {
            return Err(Violation::StaleRead { index, least });
        }
        Ok(())
    }
}

/// What one member has told others, and so must know after any restart.
#[derive(Default)]
pub(super) struct AcknowledgedState {
    /// The term and the candidate of its latest vote.
    vote: (u64, u64),
    /// The latest term in which it has confirmed entries to the leader, and the highest index.
    confirmed: (u64, u64),
    applied: u64,
    /// The number of changes that led to its membership.
    membership_version: usize,
}

impl AcknowledgedState {
    /// Records a message that was sent, and checks that there is at most one vote per term.
    pub fn check_sent(&mut self, message: &Message) -> CheckResult {
        let candidate = match message.msg_type {
            MessageType::MsgRequestVote => message.from,
            MessageType::MsgRequestVoteResponse if !message.reject => message.to,
            MessageType::MsgAppendResponse if !message.reject => {
                self.confirmed = self.confirmed.max((message.term, message.index));
                return Ok(());
            }
            _ => return Ok(()),
        };
        let (term, earlier) = std::mem::replace(&mut self.vote, (message.term, candidate));
        if term == message.term && earlier != candidate {
            return Err(Violation::SecondVote { earlier, candidate, term });
        }
        Ok(())
    }

    /// Records the state after a round, and checks that the membership never goes back.
    pub fn check_round(&mut self, applied: u64, membership: &Membership) -> CheckResult {
        self.applied = self.applied.max(applied);
        // A member is added, promoted and removed.
        let version =
            membership.peers.len() + membership.conf_state.voters.len() + 3 * membership.removed.len();
        if version < std::mem::replace(&mut self.membership_version, version) {
            return Err(Violation::LostMembershipChange);
        }
        Ok(())
    }

    /// Durability: the log after a restart has the term, the vote and the entries that others rely on.
    pub fn check_restored(&self, log: &Log) -> CheckResult {
        let (hard, last) = (&log.hard_state, log.last().index);
        let (term, candidate) = self.vote;
        if hard.term < term || hard.term == term && hard.vote != candidate {
            return Err(Violation::LostVote { candidate, term });
        }
        // The leader of a later term may have truncated the log.
        let (term, index) = self.confirmed;
        if (hard.term, last) < (term, index) {
            return Err(Violation::LostConfirmedEntry { index, term, last, restored_term: hard.term });
        }
        if last < self.applied {
            return Err(Violation::LostAppliedEntry { applied: self.applied, last });
        }
        Ok(())
    }
}

/// Checks that no nonce is used twice with a key. Each segment of the log has its own key.
pub(super) fn check_nonces(files: &BTreeMap<PathBuf, Vec<u8>>) -> CheckResult {
    for (path, bytes) in files.iter().filter(|(path, _)| path.to_string_lossy().contains(wal::PREFIX)) {
        let mut nonces = BTreeSet::new();
        let mut offset = HEADER_BYTES;
        while let Some(head) = bytes.get(offset..offset + FRAME_HEAD_BYTES + NONCE_LEN) {
            let length = head.first_chunk().map_or(0, |length| u32::from_le_bytes(*length)) as usize;
            if length == 0 {
                break;
            }
            if !nonces.insert(&head[FRAME_HEAD_BYTES..]) {
                return Err(Violation::RepeatedNonce(path.clone()));
            }
            offset += FRAME_HEAD_BYTES + length;
        }
    }
    Ok(())
}
