//! Errors returned to the users of a manager's consensus.

use crate::member::Member;

/// Docker's message, which users search for.
const NO_LEADER: &str = "The swarm does not have a leader. It's possible that too few managers are online. \
                         Make sure more than half of the managers are online.";

/// An error returned when proposing an entry.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ProposeError {
    /// There is no leader, and none was elected within the timeout.
    #[error("{NO_LEADER}")]
    NoLeader,
    /// Another manager is the leader. Only `propose_local` returns this error.
    #[error("this manager does not lead the cluster")]
    NotLeader {
        /// The leader, if known.
        leader: Option<Member>,
    },
    /// The entry exceeds the size limit of the log.
    #[error("a change of {size} bytes is larger than the {limit} bytes the cluster's log takes: split it")]
    TooLarge { size: usize, limit: usize },
    #[error("an empty change cannot be proposed")]
    Empty,
    /// The leader was lost, or the timeout expired, while the entry was in flight. It may or may not have
    /// been applied.
    #[error(
        "the leader was lost while the change was in flight; it may or may not have been applied: look, then try again"
    )]
    Unknown,
    /// Too many proposals are in flight.
    #[error("too many changes are in flight: try again in a moment")]
    Busy,
    /// The leader's disk is full and leadership cannot be transferred. The entry was not appended.
    #[error(
        "no space left on the disk of the manager that leads, and no other manager can take over: free some, \
         nothing that was acknowledged is lost"
    )]
    DiskFull,
    /// This manager's consensus has ended.
    #[error("this manager stopped: {reason}")]
    Stopped { reason: String },
}

/// An error returned when a linearizable read fails.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ReadError {
    /// No leader confirmed the read within the timeout.
    #[error("{NO_LEADER}")]
    NoLeader,
    /// This manager's consensus has ended.
    #[error("this manager stopped: {reason}")]
    Stopped { reason: String },
}

/// An error returned when changing the membership.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum MemberError {
    /// There is no leader, and none was elected within the timeout.
    #[error("{NO_LEADER}")]
    NoLeader,
    /// The leader rejected the change, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The leader was lost, or the timeout expired, while the change was in flight. It may or may not have
    /// been applied.
    #[error(
        "the leader was lost while the group of managers was changing: look at the list of nodes, then try again"
    )]
    Unknown,
    /// This manager's consensus has ended.
    #[error("this manager stopped: {reason}")]
    Stopped { reason: String },
}

/// An error returned when starting a manager's consensus.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The directory cannot be used.
    #[error(transparent)]
    Disk(#[from] crate::disk::Error),
    /// Raft or the state machine rejected the content of the directory.
    #[error(transparent)]
    Replica(#[from] crate::replica::ReplicaError),
    /// The configuration is invalid.
    #[error("{0}")]
    Config(String),
    /// No manager at the given addresses added this one within the timeout.
    #[error("join the managers at {}: {reason}", via.join(", "))]
    Join {
        via: Vec<String>,
        /// The last error.
        reason: String,
    },
    /// A manager rejected this one for good. Retrying does not help.
    #[error("the managers do not let this one join: {0}")]
    Refused(String),
    /// The thread could not be spawned.
    #[error("start the consensus thread")]
    Thread(#[source] std::io::Error),
}

/// An error returned when the data key is replaced. The replacement can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum DataKeyError {
    #[error(transparent)]
    Disk(#[from] crate::DiskError),
    #[error("this manager has stopped: {reason}")]
    Stopped { reason: String },
}
