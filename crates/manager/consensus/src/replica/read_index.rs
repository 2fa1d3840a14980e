//! Linearizable reads with Raft's ReadIndex: a quorum confirms the leader, and the read waits until the
//! leader's commit index is applied here.
//!
//! All reads that wait at the same time share one round.

use std::collections::BTreeMap;

use raft::ReadState;

use super::{Replica, Token};
use crate::state_machine::StateMachine;

/// The number of ticks after which a round without a response is retried. It was lost, or the leader was not
/// ready.
const RETRY_TICKS: u64 = 3;

pub(super) struct ReadIndexQueue {
    raft_id: u64,
    /// Distinguishes the rounds of this replica from those before a restart.
    incarnation: u64,
    rounds: u64,
    queued: Vec<Token>,
    in_flight: BTreeMap<u64, Round>,
    /// Confirmed rounds whose read index is not applied yet.
    confirmed: Vec<(u64, Vec<Token>)>,
    ticks: u64,
}

struct Round {
    since: u64,
    tokens: Vec<Token>,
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
            ticks: 0,
        }
    }

    pub fn enqueue(&mut self, token: Token) {
        self.queued.push(token);
    }

    /// Returns the reads of lost rounds to the queue.
    pub fn requeue_lost(&mut self, ticks: u64) {
        self.ticks = ticks;
        let lost_rounds = self.in_flight.extract_if(.., |_, round| round.since + RETRY_TICKS <= ticks);
        self.queued.extend(lost_rounds.flat_map(|(_, round)| round.tokens));
    }

    /// Starts a round for all queued reads and returns its context, or `None` if the queue is empty.
    fn start_round(&mut self) -> Option<Vec<u8>> {
        if self.queued.is_empty() {
            return None;
        }
        self.rounds += 1;
        let round = Round { since: self.ticks, tokens: std::mem::take(&mut self.queued) };
        self.in_flight.insert(self.rounds, round);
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
            if let Some(round) = self.in_flight.remove(&round) {
                self.confirmed.push((state.index, round.tokens));
            }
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
        let applied = if mutant::is_active("read-before-apply") { u64::MAX } else { applied };
        self.confirmed.extract_if(.., |(index, _)| *index <= applied).flat_map(|(_, tokens)| tokens).collect()
    }
}

impl<S: StateMachine> Replica<S> {
    pub(super) fn request_read_index(&mut self) {
        if let Some(context) = self.reads.start_round() {
            if mutant::is_active("read-without-quorum") && self.is_ready_leader() {
                return self
                    .reads
                    .confirm(vec![ReadState { index: self.applied.index, request_ctx: context }]);
            }
            self.node.read_index(context);
        }
    }
}
