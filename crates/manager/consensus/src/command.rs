//! Commands to the consensus thread.

use raft::eraftpb::Message;
use tokio::sync::oneshot;

use crate::error::{MemberError, ProposeError};
use crate::log::Position;
use crate::member::Peer;
use crate::replica::{Applied, Refusal};
use crate::snapshot::SnapshotMeta;

/// A command to the consensus thread. Its queue is bounded, and sending to a full queue fails.
pub(crate) enum Command {
    Step { message: Message, is_disk_full: bool },
    // Proposals have their own queue, so that only a complete batch wakes the thread.
    BatchDue,
    Read { reply: oneshot::Sender<()> },
    Add { raft_id: u64, peer: Peer, reply: Reply<ChangeRefused> },
    Remove { raft_id: u64, reply: Reply<ChangeRefused> },
    Transfer { to: Option<u64>, reply: oneshot::Sender<Result<(), Refusal>> },
    // The sender of the next message is not a member, as far as this log knows.
    UnlistedPeer { raft_id: u64, peer: Peer },
    Unreachable(u64),
    // Nothing listens at the address of a member: its process has ended.
    ConnectionRefused(u64),
    // Another member rejects this one as removed. Former versions send no `fork_point`.
    Refused { by: u64, fork_point: Option<Position> },
    SnapshotSent { raft_id: u64, is_delivered: bool },
    SnapshotWritten { meta: SnapshotMeta, size_bytes: usize },
    SnapshotFailed,
    ReplaceDataKey { reply: oneshot::Sender<Result<(), crate::DiskError>> },
    Stop,
}

pub(crate) struct Proposal {
    pub entry: Vec<u8>,
    pub origin: Origin,
    pub reply: Reply<ProposeError>,
}

/// Where a proposal comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// This manager.
    Local,
    /// This manager, from the view that it had as the leader of a term. The proposal is refused in any other term.
    Leader { term: u64 },
    /// Another manager.
    Forwarded,
}

pub(crate) type Reply<E> = oneshot::Sender<Result<Applied, E>>;

/// An error returned when this manager changes the membership.
#[derive(Debug)]
pub(crate) enum ChangeRefused {
    /// The change was not proposed.
    Refusal(Refusal),
    /// The change was proposed, and its outcome is an error or unknown.
    Failed(MemberError),
}
