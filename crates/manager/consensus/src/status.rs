//! The observable status of a manager's consensus.

use std::sync::Arc;

use crate::member::Member;

/// The Raft role of a manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Leads, and has applied an entry of its own term. Its view therefore contains everything acknowledged
    /// before.
    Leader,
    /// Follows a leader, or waits for one.
    Follower,
    /// Campaigns, or was elected and has not yet applied the first entry of its term.
    Candidate,
    /// Receives the log without a vote until it has caught up.
    Learner,
    /// Was removed from the group and must join again.
    Removed,
}

/// A snapshot of a manager's Raft status.
#[derive(Debug, Clone, PartialEq)]
pub struct Status {
    pub raft_id: u64,
    pub role: Role,
    pub term: u64,
    /// The leader, if known. A new leader reports itself only once its role is [`Role::Leader`].
    pub leader: Option<Member>,
    /// The index of the last applied entry.
    pub applied: u64,
    pub members: Arc<[Member]>,
    /// The Raft ids of removed members, which are never reused.
    pub removed: Arc<[u64]>,
    /// The reason why consensus has ended, once it has.
    pub stopped: Option<StopReason>,
}

/// The reason why a manager's consensus has ended. Its directory is then unlocked and contains everything
/// acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StopReason {
    #[error("it was shut down")]
    ShutDown,
    /// The disk failed, or the thread panicked. [`Start::Resume`](crate::Start::Resume) can be retried.
    #[error("{0}")]
    Failed(String),
    /// The directory cannot be used any more, and retrying does not help. The message says what to do.
    #[error("{0}")]
    Unusable(String),
    /// Another manager removed this one with [`Start::ForceNewCluster`](crate::Start::ForceNewCluster), and its
    /// directory could not be renamed. It must be kept: the log may contain what no other manager has.
    #[error("the log of the former cluster could not be archived: {0}")]
    NotArchived(String),
}

impl Status {
    pub fn is_leader(&self) -> bool {
        self.role == Role::Leader
    }

    /// Returns the nodes of the members that are not reachable.
    pub fn unreachable_nodes(&self) -> Vec<model::NodeId> {
        let unreachable = self.members.iter().filter(|member| !member.is_reachable);
        unreachable.filter_map(|member| member.node_id.parse().ok()).collect()
    }

    /// Clears the leader, and the role of a leader or candidate.
    pub(crate) fn step_down(&mut self) {
        self.leader = None;
        if matches!(self.role, Role::Leader | Role::Candidate) {
            self.role = Role::Follower;
        }
    }
}
