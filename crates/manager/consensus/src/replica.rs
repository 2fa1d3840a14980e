//! The sans-IO core of consensus: a replica without clock, threads or network.
//!
//! Input arrives by method calls, and output leaves through an [`Outbox`], so that a running manager and the
//! simulation drive the same code.

mod coalesce;
mod eviction;
mod membership;
mod read_index;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};

use protobuf::Message as _;
use raft::eraftpb::{ConfChange, Entry, EntryType, HardState, Message, MessageType};
use raft::{RawNode, StateRole};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use coalesce::coalesce_appends;
use eviction::Refusals;
pub(crate) use membership::{MembershipChange, Refusal};
use read_index::ReadIndexQueue;

use crate::config::Config;
use crate::disk::{Disk, Error};
use crate::log::{Log, Position};
use crate::member::Membership;
use crate::snapshot::SnapshotMeta;
use crate::state_machine::StateMachine;

/// Identifies a proposal, read or membership change until it is completed.
pub(crate) type Token = u64;

/// The output of a replica. Calls come in the order in which the effects must happen.
pub(crate) trait Outbox<V> {
    /// Sends a message, which may be lost.
    fn send(&mut self, message: Message);
    /// Publishes the state after entries were applied.
    fn publish(&mut self, view: V);
    /// Completes a proposal or a membership change.
    fn complete(&mut self, token: Token, result: Result<Applied, LostProposal>);
    /// Completes linearizable reads: the published view is current for them.
    fn complete_reads(&mut self, tokens: Vec<Token>);
    /// Encodes and writes a snapshot, then calls `snapshot_written` or `snapshot_failed`.
    fn write_snapshot(&mut self, capture: CapturedState);
}

/// The result of an applied proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    pub index: u64,
    /// The outcome that the state machine returned.
    pub outcome: Vec<u8>,
}

/// The reason why a proposal in the log is not known to be applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LostProposal {
    /// The entry was overwritten by another leader: it is not applied and never will be.
    Replaced,
    /// The entry may or may not be part of the snapshot that was received.
    Unknown,
}

/// A captured state that is to be encoded and written.
pub(crate) struct CapturedState {
    pub meta: SnapshotMeta,
    pub encode: Box<dyn FnOnce() -> Vec<u8> + Send>,
}

/// An error that ends a replica.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    #[error(transparent)]
    Disk(#[from] Error),
    /// Raft rejected the content of the directory, or an entry.
    #[error("start raft: {0}")]
    Raft(String),
    /// The state machine rejected a snapshot.
    #[error("restore the snapshot that ends at entry {index}: {reason}")]
    Restore { index: u64, reason: String },
    /// An entry requires a later release.
    #[error("apply entry {index} of the log: {reason}")]
    NewerEntry { index: u64, reason: String },
    /// The directory lacks entries that this manager once confirmed.
    #[error(
        "the log of this manager ends at entry {last}, but it had confirmed entry {confirmed}: its folder was put \
         back from an older copy, or its disk lost writes; run `drover swarm leave --force` on this node, then let \
         it join again"
    )]
    Outdated {
        /// The index of the last entry in the log.
        last: u64,
        /// The index up to which the leader knows this manager's log to match.
        confirmed: u64,
    },
}

impl ReplicaError {
    /// Returns `true` if the error is permanent, so that a restart would fail in the same way.
    pub(crate) fn is_lasting(&self) -> bool {
        match self {
            Self::Disk(Error::Damaged { .. } | Error::DamagedLog { .. } | Error::Unsuitable { .. })
            | Self::NewerEntry { .. }
            | Self::Outdated { .. } => true,
            Self::Disk(_) | Self::Raft(_) | Self::Restore { .. } => false,
        }
    }
}

struct Waiter {
    term: u64,
    token: Token,
}

pub(crate) struct Replica<S: StateMachine> {
    raft_id: u64,
    node: RawNode<Log>,
    state_machine: S,
    membership: Membership,
    /// The latest hard state of raft; `persisted_hard_state` is the one on disk.
    hard_state: HardState,
    persisted_hard_state: HardState,
    applied: Position,
    /// The first entry of its own term, which a new leader must apply before it serves requests.
    term_start_index: Option<u64>,
    pending: BTreeMap<u64, Waiter>,
    completed: Vec<(Token, Result<Applied, LostProposal>)>,
    reads: ReadIndexQueue,
    is_writing_snapshot: bool,
    /// The size of the state in the newest snapshot; zero until this process has written or installed one.
    snapshot_bytes: usize,
    next_snapshot_tick: u64,
    ticks: u64,
    /// The tick at which each member last sent a message.
    last_contact: BTreeMap<u64, u64>,
    /// The members that reported a full disk.
    full_disks: BTreeSet<u64>,
    refusals: Refusals,
    /// An error found while handling a message. The next call of `process` returns it.
    failure: Option<ReplicaError>,
    random: StdRng,
    election_timeout: usize,
    timeout_for: (u64, StateRole),
    config: Config,
}

impl<S: StateMachine> Replica<S> {
    /// Creates a replica from the log on disk. `machine` is in the state of the newest snapshot. The seed
    /// must differ between restarts, because it also distinguishes their reads.
    pub fn new(config: Config, state_machine: S, log: Log, seed: u64) -> Result<Self, ReplicaError> {
        let position = log.snapshot.as_ref().map(|meta| meta.position).unwrap_or_default();
        let membership = log.snapshot.as_ref().map(|meta| meta.membership.clone()).unwrap_or_default();
        let hard = log.hard_state.clone();
        let raft_config = raft_config(&config, position.index);
        let node = RawNode::new(&raft_config, log, &crate::raft_logger::logger())
            .map_err(|error| ReplicaError::Raft(error.to_string()))?;
        let mut random = StdRng::seed_from_u64(seed ^ config.raft_id);
        let reads = ReadIndexQueue::new(config.raft_id, random.random());
        let mut replica = Self {
            raft_id: config.raft_id,
            node,
            state_machine,
            membership,
            persisted_hard_state: hard.clone(),
            hard_state: hard,
            applied: position,
            term_start_index: None,
            pending: BTreeMap::new(),
            completed: Vec::new(),
            reads,
            is_writing_snapshot: false,
            snapshot_bytes: 0,
            next_snapshot_tick: 0,
            ticks: 0,
            last_contact: BTreeMap::new(),
            full_disks: BTreeSet::new(),
            refusals: Refusals::default(),
            failure: None,
            random,
            election_timeout: config.election_ticks,
            timeout_for: (0, StateRole::Leader),
            config,
        };
        replica.campaign_if_single_voter();
        Ok(replica)
    }

    /// Campaigns at once if this is the only voter, which need not wait for an election timeout.
    fn campaign_if_single_voter(&mut self) {
        if self.membership.conf_state.voters == [self.raft_id]
            && let Err(error) = self.node.campaign()
        {
            tracing::debug!(%error, "the only voter waits for its election timeout");
        }
    }

    /// Advances the logical clock by one tick.
    pub fn tick(&mut self) {
        self.ticks += 1;
        self.randomize_election_timeout();
        self.node.tick();
        self.reads.tick();
        self.promote();
    }

    /// Sends heartbeats if this replica leads, without advancing the logical clock.
    pub fn send_heartbeats(&mut self) {
        self.node.ping();
    }

    /// Draws the randomized election timeout from the seeded generator, so that runs can be reproduced. Raft
    /// would use the thread's generator.
    fn randomize_election_timeout(&mut self) {
        let now = (self.node.raft.term, self.node.raft.state);
        if now != self.timeout_for {
            self.timeout_for = now;
            let range = self.config.election_ticks..self.config.election_ticks_max;
            self.election_timeout = self.random.random_range(range);
        }
        self.node.raft.set_randomized_election_timeout(self.election_timeout);
    }

    /// Handles a message from another member.
    pub fn step(&mut self, message: Message) {
        // Proposals are forwarded by a call with a response. A proposal that arrived as a message would have
        // nobody waiting for it.
        if message.msg_type == MessageType::MsgPropose || self.membership.removed.contains(&message.from) {
            return;
        }
        // A member that campaigns does not hear the leader, as behind a firewall that blocks one direction.
        if !self.is_leader() || message.msg_type != MessageType::MsgRequestPreVote {
            self.last_contact.insert(message.from, self.ticks);
        }
        let last = self.node.raft.raft_log.last_index();
        // The commit index in a leader's heartbeat never exceeds what the receiver has confirmed.
        let is_current = message.term >= self.node.raft.term;
        if message.msg_type == MessageType::MsgHeartbeat && is_current && message.commit > last {
            self.failure = Some(ReplicaError::Outdated { last, confirmed: message.commit });
            return;
        }
        if let Err(error) = self.node.step(message) {
            tracing::debug!(%error, "a message was rejected");
        }
    }

    /// Proposes all of these entries or none, with one append for each follower. `complete` is called with each token
    /// once its outcome is known. There must be at least one entry.
    pub fn propose(&mut self, proposals: Vec<(Token, Vec<u8>)>) -> Result<(), Refusal> {
        let raft = &mut self.node.raft;
        if raft.state != StateRole::Leader {
            return Err(Refusal::NotLeader);
        }
        let (first_index, term) = (raft.raft_log.last_index() + 1, raft.term);
        let (waiters, entries): (Vec<Waiter>, Vec<Entry>) = proposals
            .into_iter()
            .map(|(token, entry)| (Waiter { term, token }, Entry { data: entry.into(), ..Entry::default() }))
            .unzip();
        let (from, entries) = (raft.id, entries.into());
        let message = Message { msg_type: MessageType::MsgPropose, from, entries, ..Message::default() };
        raft.step(message).map_err(|_| Refusal::Busy)?;
        self.pending.extend((first_index..).zip(waiters));
        Ok(())
    }

    /// Returns the number of proposals that are in the log, but not applied yet.
    pub fn proposals_in_flight(&self) -> usize {
        self.pending.len()
    }

    fn wait_for_last(&mut self, token: Token) {
        let raft = &self.node.raft;
        self.pending.insert(raft.raft_log.last_index(), Waiter { term: raft.term, token });
    }

    /// Starts a linearizable read. `complete_reads` is called once the published view is current.
    pub fn read(&mut self, token: Token) {
        self.reads.enqueue(token);
    }

    /// Reports to raft that messages to a member are being lost.
    pub fn report_unreachable(&mut self, raft_id: u64) {
        self.node.report_unreachable(raft_id);
    }

    /// Reports that nothing listens at a member's address. If it is the leader, most of the election timeout is skipped.
    ///
    /// A wrong report does no harm: there is time left for a heartbeat, which restarts the timeout, and a pre-vote fails
    /// while a majority hears from the leader.
    pub fn report_connection_refused(&mut self, raft_id: u64) {
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Follower && raft.leader_id == raft_id {
            let skipped = self.config.election_ticks.saturating_sub(3 * self.config.heartbeat_ticks);
            raft.election_elapsed = raft.election_elapsed.max(skipped);
        }
    }

    /// Processes all pending work: persists entries, sends messages, applies committed entries and completes
    /// requests.
    pub fn process<D: Disk>(
        &mut self,
        disk: &mut D,
        outbox: &mut impl Outbox<S::View>,
    ) -> Result<(), ReplicaError> {
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        self.request_read_index();
        while self.node.has_ready() {
            self.process_ready(disk, outbox)?;
        }
        self.take_snapshot_if_due(outbox);
        Ok(())
    }

    fn process_ready<D: Disk>(
        &mut self,
        disk: &mut D,
        outbox: &mut impl Outbox<S::View>,
    ) -> Result<(), ReplicaError> {
        let mut ready = self.node.ready();
        if let Some(soft) = ready.ss() {
            match soft.raft_state {
                StateRole::Leader if self.term_start_index.is_none() => {
                    self.term_start_index = Some(self.node.raft.raft_log.last_index());
                    self.reset_last_contact();
                }
                StateRole::Leader => {}
                StateRole::Follower | StateRole::Candidate | StateRole::PreCandidate => {
                    self.term_start_index = None
                }
            }
        }
        // A leader sends appends before they are on its own disk: it counts itself for the quorum only
        // afterwards.
        for message in coalesce_appends(ready.take_messages(), self.config.batch_bytes_max) {
            outbox.send(message);
        }
        if let Some(hard) = ready.hs() {
            self.hard_state = hard.clone();
        }
        if !ready.snapshot().is_empty() {
            self.install(ready.snapshot(), disk, outbox)?;
        }
        let mut committed = ready.take_committed_entries();
        // Raft returns only entries that are on this disk too, so their writers need not wait for the sync of later ones.
        // A change of the membership must, because it persists the hard state. Followers confirm new entries first.
        if self.is_leader() && committed.iter().all(|entry| entry.entry_type == EntryType::EntryNormal) {
            self.apply(std::mem::take(&mut committed), disk, outbox)?;
        }
        if !ready.entries().is_empty() || ready.must_sync() {
            self.persist(ready.entries(), disk)?;
        }
        for message in ready.take_persisted_messages() {
            outbox.send(message);
        }
        let states = ready.take_read_states();
        self.reads.confirm(states);
        self.apply(committed, disk, outbox)?;
        let mut light_ready = self.node.advance_append(ready);
        if let Some(commit) = light_ready.commit_index() {
            self.hard_state.commit = commit;
        }
        for message in light_ready.take_messages() {
            outbox.send(message);
        }
        self.apply(light_ready.take_committed_entries(), disk, outbox)?;
        self.node.advance_apply_to(self.applied.index);
        Ok(())
    }

    fn persist<D: Disk>(&mut self, entries: &[Entry], disk: &mut D) -> Result<(), ReplicaError> {
        disk.append(&self.hard_state, entries)?;
        self.node.mut_store().append(entries);
        self.persisted_hard_state = self.hard_state.clone();
        Ok(())
    }

    fn apply<D: Disk>(
        &mut self,
        entries: Vec<Entry>,
        disk: &mut D,
        outbox: &mut impl Outbox<S::View>,
    ) -> Result<(), ReplicaError> {
        if let Some(change) = entries.iter().rfind(|entry| entry.entry_type != EntryType::EntryNormal) {
            // After a restart, this manager must not fall back to a membership that it has already replaced.
            // The commit index is therefore persisted before a membership change is applied; other commits
            // can be learnt again.
            if self.persisted_hard_state.commit < change.index {
                self.hard_state.commit = self.hard_state.commit.max(change.index);
                self.persist(&[], disk)?;
            }
        }
        let is_empty = entries.is_empty();
        for entry in entries {
            self.apply_one(entry)?;
        }
        if !is_empty {
            self.publish(outbox);
        }
        let readable = self.reads.take_ready(self.applied.index);
        if !readable.is_empty() {
            outbox.complete_reads(readable);
        }
        Ok(())
    }

    fn publish(&mut self, outbox: &mut impl Outbox<S::View>) {
        outbox.publish(self.state_machine.view());
        for (token, result) in self.completed.drain(..) {
            outbox.complete(token, result);
        }
    }

    fn apply_one(&mut self, entry: Entry) -> Result<(), ReplicaError> {
        let outcome = match entry.entry_type {
            EntryType::EntryNormal if entry.data.is_empty() => Vec::new(),
            EntryType::EntryNormal => apply_entry(&mut self.state_machine, &entry)?,
            EntryType::EntryConfChange => {
                self.apply_change(&entry)?;
                Vec::new()
            }
            EntryType::EntryConfChangeV2 => {
                return Err(ReplicaError::Raft(format!(
                    "entry {} is a joint configuration change, which no manager proposes",
                    entry.index
                )));
            }
        };
        self.applied = Position { index: entry.index, term: entry.term };
        if let Some(waiter) = self.pending.remove(&entry.index) {
            let is_ours = waiter.term == entry.term;
            let result =
                is_ours.then_some(Applied { index: entry.index, outcome }).ok_or(LostProposal::Replaced);
            self.completed.push((waiter.token, result));
        }
        Ok(())
    }

    fn apply_change(&mut self, entry: &Entry) -> Result<(), ReplicaError> {
        let refused = |reason: String| {
            ReplicaError::Raft(format!("apply the configuration change in entry {}: {reason}", entry.index))
        };
        let mut change = ConfChange::default();
        change.merge_from_bytes(&entry.data).map_err(|error| refused(error.to_string()))?;
        self.membership.conf_state =
            self.node.apply_conf_change(&change).map_err(|error| refused(error.to_string()))?;
        self.membership.record(&change);
        self.last_contact.insert(change.node_id, self.ticks);
        // A leader never proposes its own removal, but may commit one of its predecessor. raft-rs lets it lead on, and panics
        // at its next commit.
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader && !self.membership.is_voter(raft.id) {
            raft.become_follower(raft.term, raft::INVALID_ID);
        }
        tracing::info!(
            raft_id = %format_args!("{:x}", change.node_id), kind = ?change.change_type,
            voters = self.membership.conf_state.voters.len(), "the membership of the managers changed"
        );
        Ok(())
    }

    pub fn state_machine(&self) -> &S {
        &self.state_machine
    }

    pub fn applied(&self) -> u64 {
        self.applied.index
    }

    pub fn term(&self) -> u64 {
        self.node.raft.term
    }

    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns `true` if this replica leads, even if it has not yet applied the first entry of its term.
    pub fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// Returns `true` if this replica leads and has applied everything that former leaders acknowledged.
    pub fn is_ready_leader(&self) -> bool {
        self.is_leader() && self.term_start_index.is_some_and(|index| self.applied.index >= index)
    }

    pub fn state(&self) -> StateRole {
        self.node.raft.state
    }

    /// Returns the leader as far as this replica knows.
    pub fn leader(&self) -> Option<u64> {
        let id = self.node.raft.leader_id;
        (id != raft::INVALID_ID).then_some(id)
    }
}

/// Applies an entry and returns its outcome, unless it requires a later release.
pub(crate) fn apply_entry(
    state_machine: &mut impl StateMachine,
    entry: &Entry,
) -> Result<Vec<u8>, ReplicaError> {
    let index = entry.index;
    state_machine
        .check(&entry.data)
        .map_err(|newer| ReplicaError::NewerEntry { index, reason: newer.to_string() })?;
    Ok(state_machine.apply(index, &entry.data))
}

fn raft_config(config: &Config, applied: u64) -> raft::Config {
    raft::Config {
        id: config.raft_id,
        election_tick: config.election_ticks,
        heartbeat_tick: config.heartbeat_ticks,
        min_election_tick: config.election_ticks,
        max_election_tick: config.election_ticks_max,
        applied,
        check_quorum: true,
        pre_vote: true,
        max_size_per_msg: config.batch_bytes_max as u64,
        max_inflight_msgs: 128,
        // More uncommitted entries would only use memory: the followers are not keeping up.
        max_uncommitted_size: 64 << 20,
        // Limits the time for which applying entries delays the ticks.
        max_committed_size_per_ready: 8 << 20,
        ..raft::Config::default()
    }
}
