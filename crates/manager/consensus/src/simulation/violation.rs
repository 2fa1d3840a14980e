//! The ways in which a simulation fails.

use std::path::PathBuf;

use crate::replica::Token;

/// A violated invariant, or a panic.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    #[error("at {time_ms} ms: {violation}")]
    At { time_ms: u64, violation: Box<Violation> },
    #[error("node {id}: {violation}")]
    OfNode { id: u64, violation: Box<Violation> },
    #[error("panic: {0}")]
    Panic(String),
    #[error("the group has not recovered after {limit_ms} ms: {states}")]
    NotRecovered { limit_ms: u64, states: String },
    #[error("node {id} failed without a fault: {error}")]
    FailureWithoutFault { id: u64, error: String },
    #[error("{0}")]
    Replica(String),
    #[error("it leads term {term}, which node {other} has led")]
    SecondLeader { term: u64, other: u64 },
    #[error("it applied (index, write) {own:?}, where {other:?} was applied before")]
    Diverged { own: (u64, Token), other: (u64, Token) },
    #[error("it applied write {0}, which was applied or reported as replaced")]
    RepeatedWrite(Token),
    #[error("it acknowledged write {token} at index {index}, where it is not applied")]
    LostWrite { token: Token, index: u64 },
    #[error("it reported write {token} as replaced, which is applied at {index}")]
    NotReplaced { token: Token, index: u64 },
    #[error("it completed a read twice")]
    RepeatedRead,
    #[error("it served a read at index {index}, although {least} was acknowledged before")]
    StaleRead { index: u64, least: u64 },
    #[error("it voted for {earlier} and {candidate} in term {term}")]
    SecondVote { earlier: u64, candidate: u64, term: u64 },
    #[error("it has forgotten a membership change that it had applied")]
    LostMembershipChange,
    #[error("it has forgotten its vote for {candidate} in term {term}")]
    LostVote { candidate: u64, term: u64 },
    #[error(
        "it had confirmed entry {index} in term {term}, but restarts with {last} in term {restored_term}"
    )]
    LostConfirmedEntry { index: u64, term: u64, last: u64, restored_term: u64 },
    #[error("it had applied entry {applied}, but its log ends at {last}")]
    LostAppliedEntry { applied: u64, last: u64 },
    #[error("two frames of {0} have the same nonce")]
    RepeatedNonce(PathBuf),
}

impl Violation {
    pub(super) fn of_node(self, id: u64) -> Violation {
        Violation::OfNode { id, violation: Box::new(self) }
    }
}
