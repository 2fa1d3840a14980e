//! The consensus thread: an event loop that owns a replica and handles commands and ticks.
//!
//! Proposals that arrive during a sync of the disk wait in the [`Batcher`]. A round writes all of them with
//! a single sync (group commit).

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use format::error_chain;
use raft::StateRole;
use raft::eraftpb::{Entry, HardState, Message};
use tokio::sync::{mpsc, oneshot, watch};

use crate::batcher::Batcher;
use crate::command::{ChangeRefused, Command, Origin, Proposal, Reply};
use crate::config::Config;
use crate::disk::store::Store;
use crate::disk::{Disk, Error, archive};
use crate::election_clock::ElectionClock;
use crate::error::{MemberError, ProposeError};
use crate::log::Position;
use crate::replica::{
    Applied, CapturedState, LostProposal, MembershipChange, Outbox, Refusal, Replica, ReplicaError, Token,
};
use crate::snapshot::SnapshotMeta;
use crate::state_machine::StateMachine;
use crate::status::{Role, Status, StopReason};
use crate::throttle::Throttle;
use crate::transport::Transport;

/// The number of commands in one round, so that ticks are not starved.
const ROUND_MAX: usize = 1024;
/// The size of the entries that are proposed together. Raft exempts the first group from its limit of uncommitted bytes.
const GROUP_BYTES_MAX: usize = 256 << 10;
/// The pause before a write to a full disk is retried.
const DISK_FULL_BACKOFF: Duration = Duration::from_millis(200);

/// The state that the thread shares with its handles.
pub(crate) struct Shared<V> {
    pub views: watch::Sender<V>,
    /// The same views, whose notifications the [`Throttle`] never defers.
    pub unthrottled_views: watch::Sender<V>,
    /// As in the status, but never deferred either.
    pub applied: watch::Sender<u64>,
    /// The term while this manager leads and is busy, otherwise zero.
    pub busy_leader_term: AtomicU64,
    pub status: watch::Sender<Status>,
    /// Set while the log cannot grow.
    pub disk_full: Arc<AtomicBool>,
    /// Set to cancel a write that waits for space.
    pub stopping: AtomicBool,
    /// As in [`Membership`](crate::member::Membership).
    pub force_removed: Mutex<BTreeMap<u64, Position>>,
    pub proposals: Mutex<Batcher<Proposal>>,
}

impl<V> Shared<V> {
    pub fn proposals(&self) -> MutexGuard<'_, Batcher<Proposal>> {
        self.proposals.lock().expect("no holder of the lock panics")
    }
}

pub(crate) struct Runner<S: StateMachine> {
    replica: Replica<S>,
    /// Declared before `store`, because fields are dropped in order: writing a snapshot must end before the
    /// directory is unlocked.
    transport: Transport,
    store: Store,
    shared: Arc<Shared<S::View>>,
    commands: mpsc::Sender<Command>,
    tick: Duration,
    election_clock: ElectionClock,
    key_store: identity::KeyStore,
    waiting: HashMap<Token, PendingRequest>,
    last_token: Token,
    next_tick: Instant,
    throttle: Throttle,
    /// Set once other members have refused this one as removed.
    is_removed: bool,
}

/// Ends the parking of a thread.
struct Unpark(std::thread::Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

enum PendingRequest {
    Proposal(Reply<ProposeError>),
    Change(Reply<ChangeRefused>),
    Read(oneshot::Sender<()>),
}

impl<S: StateMachine> Runner<S> {
    pub fn new(
        config: &Config,
        replica: Replica<S>,
        store: Store,
        transport: Transport,
        shared: Arc<Shared<S::View>>,
        commands: mpsc::Sender<Command>,
    ) -> Self {
        Self {
            throttle: Throttle::new(replica.applied(), Instant::now()),
            replica,
            transport,
            store,
            shared,
            commands,
            tick: config.tick,
            election_clock: ElectionClock::new(config),
            key_store: config.key_store.clone(),
            waiting: HashMap::new(),
            last_token: 0,
            next_tick: Instant::now() + config.tick,
            is_removed: false,
        }
    }

    /// Runs in the background until a command stops it or an error ends it, and publishes the reason in the status. It
    /// takes a thread, unless the file system never blocks.
    pub fn spawn(mut self, mut queue: mpsc::Receiver<Command>) -> std::io::Result<()> {
        if !self.key_store.file_system().is_blocking() {
            tokio::spawn(async move {
                let ended = self.serve_in_task(&mut queue).await;
                self.finish(queue, Ok(ended));
            });
            return Ok(());
        }
        let run = move || {
            let ended = catch_unwind(AssertUnwindSafe(|| self.serve_in_thread(&mut queue)));
            self.finish(queue, ended);
        };
        std::thread::Builder::new().name("drover-raft".into()).spawn(run).map(drop)
    }

    fn serve_in_thread(&mut self, queue: &mut mpsc::Receiver<Command>) -> Result<(), ReplicaError> {
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        self.begin()?;
        loop {
            let first = match queue.poll_recv(&mut Context::from_waker(&waker)) {
                Poll::Ready(command) => command,
                Poll::Pending => match self.next_deadline().checked_duration_since(Instant::now()) {
                    Some(timeout) => {
                        std::thread::park_timeout(timeout);
                        continue;
                    }
                    None => None,
                },
            };
            if self.round(first, queue)?.is_break() {
                return Ok(());
            }
        }
    }

    async fn serve_in_task(&mut self, queue: &mut mpsc::Receiver<Command>) -> Result<(), ReplicaError> {
        self.begin()?;
        loop {
            let first = tokio::time::timeout_at(self.next_deadline().into(), queue.recv()).await;
            if self.round(first.ok().flatten(), queue)?.is_break() {
                return Ok(());
            }
        }
    }

    fn next_deadline(&self) -> Instant {
        let deadlines = [self.throttle.deadline(), self.shared.proposals().deadline()];
        deadlines.into_iter().flatten().fold(self.next_tick, Instant::min)
    }

    fn finish(self, queue: mpsc::Receiver<Command>, ended: std::thread::Result<Result<(), ReplicaError>>) {
        let shared = self.shared.clone();
        let mut stopped = match ended {
            Ok(Ok(())) => StopReason::ShutDown,
            Ok(Err(failure)) => {
                let reason = error_chain(&failure);
                tracing::error!(%reason, "the consensus of this manager stopped");
                if failure.is_lasting() { StopReason::Unusable(reason) } else { StopReason::Failed(reason) }
            }
            Err(_) => StopReason::Failed("its consensus thread panicked; the log says where".to_owned()),
        };
        let archived = self
            .replica
            .is_force_removed()
            .then(|| (self.store.snapshot_store().dir.path, self.key_store.clone()));
        // Once the status reports the end, another process may open the directory.
        drop(queue);
        *shared.proposals() = Batcher::new();
        drop(self);
        if let Some((dir, key_store)) = archived
            && let Err(error) = archive::archive(&dir, &key_store)
        {
            stopped = StopReason::NotArchived(format!("{}: {error}", dir.display()));
        }
        shared.busy_leader_term.store(0, Ordering::Release);
        shared.status.send_modify(|status| {
            status.step_down();
            status.stopped = Some(stopped);
        });
    }

    fn begin(&mut self) -> Result<(), ReplicaError> {
        self.process()?;
        self.replica.probes().into_iter().for_each(|probe| self.transport.send(probe));
        Ok(())
    }

    /// Handles the commands that are waiting and the tick that is due, and writes their entries at once.
    fn round(
        &mut self,
        first: Option<Command>,
        queue: &mut mpsc::Receiver<Command>,
    ) -> Result<ControlFlow<()>, ReplicaError> {
        let queued = std::iter::from_fn(|| queue.try_recv().ok());
        for command in first.into_iter().chain(queued).take(ROUND_MAX) {
            if let Command::Stop = command {
                return Ok(ControlFlow::Break(()));
            }
            self.handle_command(command)?;
        }
        if self.shared.stopping.load(Ordering::Relaxed) {
            return Ok(ControlFlow::Break(()));
        }
        let now = Instant::now();
        self.propose_batch(now);
        if now >= self.next_tick {
            self.handle_tick(now);
        }
        self.process().map(ControlFlow::Continue)
    }

    fn handle_tick(&mut self, now: Instant) {
        self.next_tick += self.tick;
        // Ticks that were missed during a slow write are skipped. If they were made up for, followers or this replica
        // would see an election timeout for which no time had passed.
        self.next_tick = self.next_tick.max(now);
        let round_trip = self.transport.round_trip();
        if self.election_clock.advance(round_trip) {
            self.replica.tick();
        } else {
            // TCP detects a lost segment sooner if others follow it.
            self.replica.send_heartbeats();
        }
        self.transport.preconnect();
        self.throttle.tick();
        let has_room = self.store.has_room();
        self.shared.disk_full.store(!has_room, Ordering::Relaxed);
        if !has_room {
            self.replica.transfer_leadership_if_possible();
        }
        self.waiting.retain(|_, waiting| !waiting.is_abandoned());
    }

    fn handle_command(&mut self, command: Command) -> Result<(), Error> {
        self.last_token += 1;
        let token = self.last_token;
        match command {
            Command::Step { message, is_disk_full } => {
                self.replica.set_disk_full(message.from, is_disk_full);
                self.replica.step(message);
            }
            Command::Read { reply } => {
                self.replica.read(token);
                self.waiting.insert(token, PendingRequest::Read(reply));
            }
            Command::Add { raft_id, peer, reply } => {
                let change = self.replica.add(token, raft_id, peer);
                self.await_change(change, token, reply);
            }
            Command::Remove { raft_id, reply } => {
                let change = self.replica.remove(token, raft_id);
                self.await_change(change, token, reply);
            }
            Command::Transfer { to, reply } => answer(reply, self.replica.transfer_leadership(to)),
            Command::UnlistedPeer { raft_id, peer } => self.transport.add_unlisted_peer(raft_id, peer),
            Command::Unreachable(raft_id) => self.replica.report_unreachable(raft_id),
            Command::ConnectionRefused(raft_id) => self.replica.report_connection_refused(raft_id),
            Command::SnapshotSent { raft_id, is_delivered } => {
                self.replica.snapshot_sent(raft_id, is_delivered);
            }
            Command::SnapshotWritten { meta, size_bytes } => {
                self.replica.snapshot_written(meta, size_bytes, &mut self.store)
            }
            Command::SnapshotFailed => self.replica.snapshot_failed(),
            Command::Refused { by, fork_point } => {
                self.is_removed |= self.replica.record_refusal(by, fork_point)
            }
            Command::ReplaceDataKey { reply } => {
                let added = self.store.add_new_key();
                if added.is_ok() {
                    let mut disk = RetryingDisk { store: &mut self.store, shared: &self.shared };
                    disk.retry_while_full(Store::use_new_key)?;
                }
                answer(reply, added.and_then(|()| self.store.remove_former_key()));
            }
            Command::BatchDue | Command::Stop => {}
        }
        Ok(())
    }

    fn propose_batch(&mut self, now: Instant) {
        let batch = self.shared.proposals().take_due(self.replica.proposals_in_flight(), now);
        let (mut group, mut group_bytes) = (Vec::new(), 0);
        for proposal in batch {
            if let Err(error) = self.admit_proposal(&proposal.entry, proposal.origin) {
                answer(proposal.reply, Err(error));
                continue;
            }
            if group_bytes + proposal.entry.len() > GROUP_BYTES_MAX {
                self.propose_group(std::mem::take(&mut group));
                group_bytes = 0;
            }
            group_bytes += proposal.entry.len();
            group.push(proposal);
        }
        self.propose_group(group);
    }

    fn admit_proposal(&mut self, entry: &[u8], origin: Origin) -> Result<(), ProposeError> {
        match origin {
            Origin::Leader { term } if term != self.replica.term() => {
                return Err(ProposeError::NotLeader { leader: self.leader() });
            }
            Origin::Forwarded => self.throttle.record_forwarded_proposal(),
            Origin::Local | Origin::Leader { .. } => {}
        }
        if self.replica.is_leader() && !self.store.has_room() {
            self.shared.disk_full.store(true, Ordering::Relaxed);
            if self.replica.transfer_leadership_if_possible() {
                return Err(ProposeError::NotLeader { leader: None });
            }
            if !self.store.has_reserve_for(entry.len()) || !S::is_removal(entry) {
                return Err(ProposeError::DiskFull);
            }
        }
        Ok(())
    }

    fn propose_group(&mut self, group: Vec<Proposal>) {
        if group.is_empty() {
            return;
        }
        let tokens = self.last_token + 1..;
        self.last_token += group.len() as Token;
        let (entries, replies): (Vec<_>, Vec<_>) =
            tokens.zip(group).map(|(token, it)| ((token, it.entry), (token, it.reply))).unzip();
        let proposed = self.replica.propose(entries).map_err(|refusal| match refusal {
            Refusal::NotLeader => ProposeError::NotLeader { leader: self.leader() },
            Refusal::Busy
            | Refusal::ChangePending
            | Refusal::TransferLeadershipFirst
            | Refusal::Forbidden(_) => ProposeError::Busy,
        });
        for (token, reply) in replies {
            match &proposed {
                Ok(()) => _ = self.waiting.insert(token, PendingRequest::Proposal(reply)),
                Err(error) => answer(reply, Err(error.clone())),
            }
        }
    }

    fn await_change(
        &mut self,
        change: Result<MembershipChange, Refusal>,
        token: Token,
        reply: Reply<ChangeRefused>,
    ) {
        match change {
            Ok(MembershipChange::Proposed) => {
                self.waiting.insert(token, PendingRequest::Change(reply));
            }
            Ok(MembershipChange::Nothing) => {
                answer(reply, Ok(Applied { index: self.replica.applied(), outcome: Vec::new() }));
            }
            Err(refusal) => answer(reply, Err(ChangeRefused::Refusal(refusal))),
        }
    }

    fn process(&mut self) -> Result<(), ReplicaError> {
        let mut disk = RetryingDisk { store: &mut self.store, shared: &self.shared };
        let mut effects = Effects {
            transport: &mut self.transport,
            throttle: &mut self.throttle,
            shared: &self.shared,
            waiting: &mut self.waiting,
            commands: &self.commands,
        };
        self.replica.process(&mut disk, &mut effects)?;
        self.transport.set_peers(&self.replica.membership().peers);
        self.throttle.record_applied(self.replica.applied());
        self.publish_status();
        self.publish_progress();
        self.flush_deferred();
        Ok(())
    }

    fn publish_progress(&self) {
        let applied = self.replica.applied();
        self.shared.applied.send_if_modified(|published| std::mem::replace(published, applied) != applied);
        let is_busy_leader = self.throttle.is_busy() && self.replica.is_ready_leader();
        let term = if is_busy_leader { self.replica.term() } else { 0 };
        self.shared.busy_leader_term.store(term, Ordering::Release);
    }

    fn flush_deferred(&mut self) {
        let deferred = self.throttle.take_due(Instant::now());
        deferred.messages.into_iter().for_each(|message| self.transport.send(message));
        if deferred.has_notification {
            self.shared.views.send_modify(|_| {});
            self.shared.status.send_modify(|_| {});
        }
    }

    fn leader(&self) -> Option<crate::Member> {
        let leader = self.replica.leader()?;
        self.shared.status.borrow().members.iter().find(|member| member.raft_id == leader).cloned()
    }

    fn publish_status(&mut self) {
        let members = self.replica.members();
        let replica = &self.replica;
        let raft_id = self.shared.status.borrow().raft_id;
        let membership = replica.membership();
        let role = if self.is_removed || membership.removed.contains(&raft_id) {
            Role::Removed
        } else if replica.is_ready_leader() {
            Role::Leader
        } else if !membership.is_voter(raft_id) {
            Role::Learner
        } else {
            match replica.state() {
                StateRole::Follower => Role::Follower,
                StateRole::Candidate | StateRole::PreCandidate | StateRole::Leader => Role::Candidate,
            }
        };
        let mut force_removed = self.shared.force_removed.lock().expect("no holder of the lock panics");
        force_removed.clone_from(&membership.force_removed);
        drop(force_removed);
        let leads_unready = replica.is_leader() && role != Role::Leader;
        let leader = replica.leader().filter(|_| !leads_unready && role != Role::Removed);
        self.shared.status.send_if_modified(|status| {
            let leader = leader.and_then(|id| members.iter().find(|member| member.raft_id == id).cloned());
            let members = if *status.members == *members { status.members.clone() } else { members.into() };
            let removed = if status.removed.iter().eq(&membership.removed) {
                status.removed.clone()
            } else {
                membership.removed.iter().copied().collect()
            };
            let next = Status {
                raft_id,
                role,
                term: replica.term(),
                leader,
                applied: replica.applied(),
                members,
                removed,
                stopped: None,
            };
            let has_applied = std::mem::replace(&mut status.applied, next.applied) != next.applied;
            let is_changed = *status != next;
            *status = next;
            is_changed || has_applied && self.throttle.admit_notification()
        });
    }
}

impl PendingRequest {
    fn is_abandoned(&self) -> bool {
        match self {
            Self::Proposal(reply) => reply.is_closed(),
            Self::Change(reply) => reply.is_closed(),
            Self::Read(reply) => reply.is_closed(),
        }
    }
}

/// Sends a reply. The receiver may have stopped waiting.
fn answer<T>(reply: oneshot::Sender<T>, value: T) {
    let _ = reply.send(value);
}

/// A disk that retries writes while there is no space: what raft has accepted cannot be rejected any more.
struct RetryingDisk<'a, V> {
    store: &'a mut Store,
    shared: &'a Shared<V>,
}

impl<V> RetryingDisk<'_, V> {
    fn retry_while_full(
        &mut self,
        mut write: impl FnMut(&mut Store) -> Result<(), Error>,
    ) -> Result<(), Error> {
        loop {
            match write(self.store) {
                Err(Error::Full { path }) if !self.shared.stopping.load(Ordering::Relaxed) => {
                    if !self.shared.disk_full.swap(true, Ordering::Relaxed) {
                        tracing::error!(path = %path.display(), "no space left on the disk; writes are retried until there is");
                    }
                    // From now on the other members receive nothing from this manager, and elect another
                    // leader.
                    self.shared.status.send_if_modified(|status| {
                        let is_outdated = status.members.len() > 1 && status.leader.is_some();
                        if is_outdated {
                            status.step_down();
                        }
                        is_outdated
                    });
                    std::thread::sleep(DISK_FULL_BACKOFF);
                }
                done => return done,
            }
        }
    }
}

impl<V> Disk for RetryingDisk<'_, V> {
    fn append(&mut self, hard: &HardState, entries: &[Entry]) -> Result<(), Error> {
        self.retry_while_full(|store| store.append(hard, entries))
    }

    fn install(&mut self, hard: &HardState, meta: &SnapshotMeta, state: &[u8]) -> Result<(), Error> {
        self.retry_while_full(|store| store.install(hard, meta, state))
    }

    fn compact(&mut self, index: u64, snapshot: u64, old: u64) {
        self.store.compact(index, snapshot, old);
    }
}

struct Effects<'a, V> {
    transport: &'a mut Transport,
    throttle: &'a mut Throttle,
    shared: &'a Shared<V>,
    waiting: &'a mut HashMap<Token, PendingRequest>,
    commands: &'a mpsc::Sender<Command>,
}

impl<V: Clone> Outbox<V> for Effects<'_, V> {
    fn send(&mut self, message: Message) {
        self.throttle.admit_message(message).for_each(|message| self.transport.send(message));
    }

    fn publish(&mut self, view: V) {
        // The former view is dropped last, outside of the locks: that frees everything that was replaced.
        let _former = self.shared.unthrottled_views.send_replace(view.clone());
        self.shared.views.send_if_modified(|published| {
            *published = view;
            self.throttle.admit_notification()
        });
    }

    fn complete(&mut self, token: Token, result: Result<Applied, LostProposal>) {
        match self.waiting.remove(&token) {
            Some(PendingRequest::Proposal(reply)) => answer(
                reply,
                result.map_err(|lost| match lost {
                    LostProposal::Replaced => ProposeError::NotLeader { leader: None },
                    LostProposal::Unknown => ProposeError::Unknown,
                }),
            ),
            Some(PendingRequest::Change(reply)) => answer(
                reply,
                result.map_err(|lost| match lost {
                    LostProposal::Replaced => ChangeRefused::Refusal(Refusal::NotLeader),
                    LostProposal::Unknown => ChangeRefused::Failed(MemberError::Unknown),
                }),
            ),
            Some(PendingRequest::Read(_)) | None => {}
        }
    }

    fn complete_reads(&mut self, tokens: Vec<Token>) {
        for token in tokens {
            if let Some(PendingRequest::Read(reply)) = self.waiting.remove(&token) {
                answer(reply, ());
            }
        }
    }

    fn write_snapshot(&mut self, capture: CapturedState) {
        self.transport.write_snapshot(capture, self.commands.clone());
    }
}
