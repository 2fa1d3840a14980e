//! Reading and changing the cluster's state.

use std::time::Instant;

use model::{NodeId, Role, Timestamp};
use prometheus_text::DurationHistogram;
use store::{AwaitsMigration, Change, Conflict, View};
use tokio::sync::watch;
use wire::pb::raft_server::RaftServer;

use crate::command::Origin;
use crate::error::{ProposeError, ReadError};
use crate::handle::Raft;
use crate::log_clock::LogClock;
use crate::service::Service;
use crate::status::Status;

/// The number of times that an update is retried after a conflict. Each retry means that another writer
/// succeeded, so a cluster in which the retries are exhausted still makes progress.
const ROUNDS_MAX: usize = 16;
/// The size of an entry without its changes.
const ENTRY_OVERHEAD_BYTES: usize = 64;

/// The time until a proposal of this process was applied.
pub static PROPOSAL_DURATION: DurationHistogram = DurationHistogram::new();

/// An error returned when changing the cluster's state.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum UpdateError {
    /// The changes conflict with the state.
    #[error(transparent)]
    Conflict(#[from] Conflict),
    /// The entry was not committed, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The linearizable read before the decision failed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The state has an earlier format than this binary writes.
    #[error(transparent)]
    AwaitsMigration(#[from] AwaitsMigration),
    /// The managers could not decode the entry, or this one cannot decode its outcome.
    #[error("{0}")]
    Outcome(String),
}

/// Proposes changes to the cluster's state and returns views of it. On a follower, proposals are forwarded to
/// the leader.
#[derive(Clone)]
pub struct Proposer {
    raft: Raft<View>,
    wall_clock: fn() -> Timestamp,
    log_clock: LogClock,
    batch_bytes_max: usize,
}

thread_safe::declare!(Proposer { raft, wall_clock, log_clock, batch_bytes_max });

impl Proposer {
    /// Creates a proposer on top of this manager's consensus.
    pub fn new(raft: Raft<View>, clock: fn() -> Timestamp, batch_bytes_max: usize) -> Self {
        Self { raft, wall_clock: clock, log_clock: LogClock::default(), batch_bytes_max }
    }

    /// Returns a proposer whose entries are not earlier than those that this clock has seen.
    pub fn with_log_clock(self, log_clock: LogClock) -> Self {
        Self { log_clock, ..self }
    }

    /// Returns the time that an entry would get now.
    pub fn now(&self) -> Timestamp {
        self.log_clock.now((self.wall_clock)())
    }

    /// Applies the changes atomically and returns the log index at which this manager's view contains them.
    pub async fn propose(&self, changes: Vec<Change>) -> Result<u64, UpdateError> {
        self.propose_in_term(None, changes).await
    }

    /// Proposes changes, with a term only if this manager still leads in it.
    async fn propose_in_term(&self, term: Option<u64>, changes: Vec<Change>) -> Result<u64, UpdateError> {
        self.view().check_migrated(&changes)?;
        let entry = self.encode(changes);
        let started_at = Instant::now();
        let applied = match term {
            Some(term) => self.raft.propose_from(Origin::Leader { term }, entry).await?,
            // Boxed, because the future of a forwarded call is large, and every caller would copy it.
            None => Box::pin(self.raft.propose(entry)).await?,
        };
        PROPOSAL_DURATION.observe(started_at.elapsed());
        let outcome = wire::outcome::decode(&applied.outcome)
            .map_err(|error| UpdateError::Outcome(error.to_string()))?;
        Ok(outcome?)
    }

    fn encode(&self, changes: Vec<Change>) -> Vec<u8> {
        let view = self.view();
        // The entry that raises the format has the former one: if it conflicts, older binaries must still read the log.
        wire::entry::encode(&wire::entry::LogEntry { at: self.now(), format: view.format(), changes }, &view)
    }

    /// Refuses changes that are too large to be proposed.
    pub fn check(&self, changes: Vec<Change>) -> Result<(), UpdateError> {
        Ok(self.raft.check(&self.encode(changes))?)
    }

    /// Applies the changes in as many entries as their size requires, in order. The state must be valid after
    /// each change. Adjacent changes of a service and its revisions share an entry if they fit into one.
    pub async fn propose_in_parts(&self, changes: Vec<Change>) -> Result<u64, UpdateError> {
        let mut index = 0;
        let mut part = Vec::new();
        let mut size = ENTRY_OVERHEAD_BYTES;
        for change in changes {
            let more = wire::entry::size_of(&change);
            if size + more > self.batch_bytes_max && !part.is_empty() {
                let room = self.batch_bytes_max.saturating_sub(ENTRY_OVERHEAD_BYTES + more);
                let rest = part.split_off(split_index(&part, &change, room));
                size = ENTRY_OVERHEAD_BYTES + rest.iter().map(wire::entry::size_of).sum::<usize>();
                index = self.propose(std::mem::replace(&mut part, rest)).await?;
            }
            size += more;
            part.push(change);
        }
        if part.is_empty() { Ok(index) } else { self.propose(part).await }
    }

    /// Applies the changes that `decide` returns for a current view. This is optimistic concurrency control:
    /// after a conflict with another writer, `decide` is called again with a newer view. It returns no
    /// changes if there is nothing to do.
    pub async fn update<E>(&self, mut decide: impl FnMut(&View) -> Result<Vec<Change>, E>) -> Result<View, E>
    where
        E: From<UpdateError>,
    {
        if self.update_without_read(|view| decide(view).unwrap_or_default()).await? {
            return Ok(self.view());
        }
        let mut round = 0;
        loop {
            let view = self.read_linearizable().await.map_err(|error| E::from(error.into()))?;
            let changes = decide(&view)?;
            if changes.is_empty() {
                return Ok(view);
            }
            match self.propose(changes).await {
                Ok(_) => return Ok(self.view()),
                Err(UpdateError::Conflict(
                    Conflict::Stale { .. } | Conflict::AlreadyExists(_) | Conflict::Missing(_),
                )) if round < ROUNDS_MAX => round += 1,
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Saves the ReadIndex round of an update on a busy leader, and returns `true` if the changes were applied. Only a commit
    /// confirms the view: a decision that fails or changes nothing must be repeated after a linearizable read.
    async fn update_without_read(
        &self,
        decide: impl FnOnce(&View) -> Vec<Change>,
    ) -> Result<bool, UpdateError> {
        let decided = self.raft.view_of_busy_leader().map(|(view, term)| (decide(&view), term));
        let Some((changes, term)) = decided.filter(|(changes, _)| !changes.is_empty()) else {
            return Ok(false);
        };
        match self.propose_in_term(Some(term), changes).await {
            Ok(_) => Ok(true),
            Err(
                UpdateError::Conflict(_)
                | UpdateError::Propose(ProposeError::NotLeader { .. } | ProposeError::Busy),
            ) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Returns this manager's latest view, which may be stale on a follower.
    pub fn view(&self) -> View {
        self.raft.view()
    }

    /// Returns a view from a linearizable read: it contains every write acknowledged before the call, by any
    /// manager.
    pub async fn read_linearizable(&self) -> Result<View, ReadError> {
        self.raft.read_index().await
    }

    /// Returns a receiver of this manager's views.
    pub fn views(&self) -> watch::Receiver<View> {
        self.raft.views()
    }

    /// Returns this manager's status.
    pub fn status(&self) -> Status {
        self.raft.status().borrow().clone()
    }

    /// Returns a receiver of this manager's status.
    pub fn statuses(&self) -> watch::Receiver<Status> {
        self.raft.status()
    }

    /// Returns the gRPC service for the other managers. Only nodes with the role of a manager in the
    /// cluster's state may join.
    pub fn service(&self) -> RaftServer<Service<View>> {
        self.raft.service_for(is_manager, reject_newer_entry)
    }

    /// Returns the underlying consensus.
    pub fn raft(&self) -> &Raft<View> {
        &self.raft
    }
}

/// Returns the start of the changes that move from a full entry to that of `next`, which has this room for them.
fn split_index(part: &[Change], next: &Change, room_bytes: usize) -> usize {
    let Some(service) = next.key().service() else { return part.len() };
    let start =
        part.iter().rposition(|change| change.key().service() != Some(service)).map_or(0, |at| at + 1);
    let fits = part[start..].iter().map(wire::entry::size_of).sum::<usize>() <= room_bytes;
    if fits { start } else { part.len() }
}

/// Returns the outcome for a forwarded entry of a later release, which would stop this manager once it is committed.
fn reject_newer_entry(entry: &[u8]) -> Option<Vec<u8>> {
    let required = wire::entry::check_format(entry).err()?.required;
    let reason = format!("it requires format version {required}: upgrade Drover on the leader");
    Some(wire::outcome::encode_rejection(&reason))
}

/// Returns `true` if the state has a node as a manager. Before its first entry a cluster has no nodes, and
/// any may join.
fn is_manager(view: &View, node_id: &str) -> bool {
    let node = node_id.parse::<NodeId>().ok().and_then(|id| view.node(id));
    view.cluster().is_none() || node.is_some_and(|node| node.role == Role::Manager)
}
