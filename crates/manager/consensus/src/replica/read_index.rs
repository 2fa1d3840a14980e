//! Linearizable reads with Raft's ReadIndex: a quorum confirms the leader, and the read waits until the
//! leader's commit index is applied here.
//!
//! All reads that wait at the same time share one round. Any round that began after a read confirms it, however late
//! its response is.

use std::collections::BTreeMap;

use raft::ReadState;

use super::{Replica, Token};
use crate::state_machine::StateMachine;

/// The number of ticks after which a round without a response is followed by another one. It may be lost, or the
/// leader was not ready.
const RETRY_TICKS: u64 = 3;

pub(super) struct ReadIndexQueue {
    raft_id: u64,
    /// Distinguishes the rounds of this replica from those before a restart.
    incarnation: u64,
    rounds: u64,
    queued: Vec<Token>,
    /// The unconfirmed reads, by the first round that began after them.
    in_flight: BTreeMap<u64, Vec<Token>>,
    /// Confirmed rounds whose read index is not applied yet.
    confirmed: Vec<(u64, Vec<Token>)>,
    ticks_since_round: u64,
}

impl ReadIndexQueue {
    pub fn new(raft_id: u64, start: u64) -> Self {
        Self {
            raft_id,
            incarnation: start,
            rounds: 0,
            queued: Vec::new(),
            in_flight: BTreeMap::new(),
            confirmed: Vec::new(),
            ticks_since_round: 0,
        }
    }

    pub fn enqueue(&mut self, token: Token) {
        self.queued.push(token);
    }

    pub fn tick(&mut self) {
        self.ticks_since_round += 1;
    }

    /// Starts a round and returns its context, if reads are queued or the last round is overdue.
    fn start_round(&mut self) -> Option<Vec<u8>> {
        if self.queued.is_empty() && (self.in_flight.is_empty() || self.ticks_since_round < RETRY_TICKS) {
            return None;
        }
        self.rounds += 1;
        self.ticks_since_round = 0;
        if !self.queued.is_empty() {
            self.in_flight.insert(self.rounds, std::mem::take(&mut self.queued));
        }
        Some(
            [self.raft_id, self.incarnation, self.rounds]
                .iter()
                .flat_map(|part| part.to_le_bytes())
                .collect(),
        )
    }

    pub fn confirm(&mut self, states: Vec<ReadState>) {
        for state in states {
            let Some(round) = self.round_of(&state.request_ctx) else { continue };
            let answered = self.in_flight.extract_if(..=round, |_, _| true);
            self.confirmed.extend(answered.map(|(_, tokens)| (state.index, tokens)));
        }
    }

    fn round_of(&self, context: &[u8]) -> Option<u64> {
        let (raft_id, rest) = context.split_first_chunk::<8>()?;
        let (start, rest) = rest.split_first_chunk::<8>()?;
        let round = rest.first_chunk::<8>()?;
        let is_ours =
            u64::from_le_bytes(*raft_id) == self.raft_id && u64::from_le_bytes(*start) == self.incarnation;
        is_ours.then_some(u64::from_le_bytes(*round))
    }

    /// Removes and returns the reads whose read index is applied.
    pub fn take_ready(&mut self, applied: u64) -> Vec<Token> {
        self.confirmed.extract_if(.., |(index, _)| *index <= applied).flat_map(|(_, tokens)| tokens).collect()
    }
}

impl<S: StateMachine> Replica<S> {
    pub(super) fn request_read_index(&mut self) {
        if let Some(context) = self.reads.start_round() {
            self.node.read_index(context);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_is_confirmed_by_any_round_that_began_after_it() {
        for (answered, expected) in [(0, &[1][..]), (1, &[1]), (2, &[1, 2])] {
            let mut reads = ReadIndexQueue::new(1, 1);
            reads.enqueue(1);
            let first = reads.start_round().unwrap();
            (0..RETRY_TICKS).for_each(|_| reads.tick());
            let retry = reads.start_round().unwrap();
            reads.enqueue(2);
            let rounds = [first, retry, reads.start_round().unwrap()];

            reads.confirm(vec![ReadState { index: 7, request_ctx: rounds[answered].clone() }]);

            assert_eq!(reads.take_ready(7), expected, "round {answered}");
        }
    }
}
