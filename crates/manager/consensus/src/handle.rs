//! The handle of a running consensus thread.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use file_system::unblock;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use wire::pb::raft_client::RaftClient;

use crate::batcher::{Batcher, PushResult};
use crate::command::{ChangeRefused, Command, Origin, Proposal};
use crate::config::{Config, Start};
use crate::error::{DataKeyError, MemberError, ProposeError, ReadError, StartError};
use crate::log::Position;
use crate::member::{Member, Peer};
use crate::replica::{Applied, Refusal, Replica};
use crate::runner::{Runner, Shared};
use crate::state_machine::StateMachine;
use crate::status::{Role, Status, StopReason};
use crate::transport::{Transport, client};
use crate::{forward, join, start};

/// The number of commands that may wait for the thread. They accumulate while it syncs the disk. When the
/// queue is full, proposals are rejected and messages dropped.
const QUEUE_MAX: usize = 4096;
/// The time limit of each step of a leadership transfer.
const LEADERSHIP_TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// The handle of a manager's consensus. Clones share it, and consensus ends when the last one is dropped.
pub struct Raft<V> {
    inner: Arc<Inner<V>>,
}

struct Inner<V> {
    config: Config,
    tls: identity::Tls,
    commands: mpsc::Sender<Command>,
    shared: Arc<Shared<V>>,
    clients: Mutex<BTreeMap<String, RaftClient<Channel>>>,
}

/// The reason why this manager did not change the membership.
pub(crate) enum LocalChangeError {
    NotLeader,
    Failed(MemberError),
}

impl<V> Clone for Raft<V> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

impl<V> Drop for Inner<V> {
    fn drop(&mut self) {
        self.shared.stopping.store(true, Ordering::Relaxed);
        // This only saves time: the thread checks the flag at every tick.
        let _ = self.commands.try_send(Command::Stop);
    }
}

impl<V: Clone + Send + Sync + 'static> Raft<V> {
    /// Starts a manager's consensus from its directory. Must be called within a tokio runtime.
    ///
    /// When joining, it returns once the leader has added this manager as a learner. Its
    /// [`service`](Self::service) must then be served so that it receives the log.
    pub async fn start<S: StateMachine<View = V>>(
        config: Config,
        mut state_machine: S,
        start: Start,
        tls: identity::Tls,
    ) -> Result<Self, StartError> {
        let (opened_config, opened_start) = (config.clone(), start.clone());
        let opening = unblock(&**config.key_store.file_system(), move || {
            let (store, log) = start::open(&opened_config, &opened_start, &mut state_machine)?;
            let replica = Replica::new(opened_config, state_machine, log, rand::random())?;
            Ok::<_, StartError>((store, replica))
        });
        let (store, replica) = opening.await?;
        let peers = match &start {
            Start::Join { via } => join::join(&config, via, &tls).await?,
            Start::Bootstrap | Start::Restore(_) | Start::Resume | Start::ForceNewCluster => BTreeMap::new(),
        };
        let (commands, queue) = mpsc::channel(QUEUE_MAX);
        let shared = Arc::new(Shared {
            views: watch::Sender::new(replica.state_machine().view()),
            unthrottled_views: watch::Sender::new(replica.state_machine().view()),
            applied: watch::Sender::new(0),
            busy_leader_term: AtomicU64::new(0),
            status: watch::Sender::new(first_status(&config)),
            disk_full: Arc::default(),
            stopping: AtomicBool::new(false),
            force_removed: Mutex::default(),
            proposals: Mutex::new(Batcher::new()),
        });
        let runtime = config.raft_runtime.clone().unwrap_or_else(tokio::runtime::Handle::current);
        let outgoing = Transport::new(
            runtime,
            tls.clone(),
            commands.clone(),
            store.snapshot_store(),
            &config,
            peers,
            shared.disk_full.clone(),
        );
        let runner = Runner::new(&config, replica, store, outgoing, shared.clone(), commands.clone());
        runner.spawn(queue).map_err(StartError::Thread)?;
        let inner = Inner { config, tls, commands, shared, clients: Mutex::new(BTreeMap::new()) };
        let raft = Self { inner: Arc::new(inner) };
        raft.announce_address();
        Ok(raft)
    }

    /// Proposes an entry, through the leader if necessary, and returns once *this* manager has applied it.
    pub async fn propose(&self, entry: Vec<u8>) -> Result<Applied, ProposeError> {
        forward::propose(self, entry).await
    }

    /// Proposes an entry if this manager is the leader.
    pub async fn propose_local(&self, entry: Vec<u8>) -> Result<Applied, ProposeError> {
        self.propose_from(Origin::Local, entry).await
    }

    pub(crate) async fn propose_from(&self, origin: Origin, entry: Vec<u8>) -> Result<Applied, ProposeError> {
        self.check(&entry)?;
        let (reply, answer) = oneshot::channel();
        self.enqueue(Proposal { entry, origin, reply }).map_err(|refused| match refused {
            CommandNotSent::Full if self.inner.shared.disk_full.load(Ordering::Relaxed) => {
                ProposeError::DiskFull
            }
            CommandNotSent::Full => ProposeError::Busy,
            CommandNotSent::Stopped(reason) => ProposeError::Stopped { reason },
        })?;
        match self.latency().timeout(self.inner.config.propose_timeout, answer).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(ProposeError::Unknown),
        }
    }

    fn enqueue(&self, proposal: Proposal) -> Result<(), CommandNotSent> {
        // A thread that ends closes its commands and then drops the proposals. With the lock, none is added afterwards.
        let mut proposals = self.inner.shared.proposals();
        let pushed = self.inner.commands.try_reserve().map(|permit| (proposals.push(proposal), permit));
        drop(proposals);
        match pushed {
            Ok((PushResult::Queued, _)) => {}
            Ok((PushResult::BatchDue, permit)) => permit.send(Command::BatchDue),
            Ok((PushResult::QueueFull, _)) | Err(TrySendError::Full(())) => return Err(CommandNotSent::Full),
            Err(TrySendError::Closed(())) => return Err(CommandNotSent::Stopped(self.stop_reason())),
        }
        Ok(())
    }

    /// Returns the latest applied view.
    pub(crate) fn view(&self) -> V {
        self.inner.shared.views.borrow().clone()
    }

    /// Returns a receiver of the latest applied view. While many entries are applied, it is woken every 5 to 25 ms.
    pub fn views(&self) -> watch::Receiver<V> {
        self.inner.shared.views.subscribe()
    }

    /// Returns a receiver of the latest applied view that is woken by every commit.
    pub fn unthrottled_views(&self) -> watch::Receiver<V> {
        self.inner.shared.unthrottled_views.subscribe()
    }

    /// Returns the view and the term of a leader that is committing many entries.
    ///
    /// Such a leader has most likely a quorum. If it commits another entry in that term, this proves what a ReadIndex
    /// round would have: that the view contained every acknowledged write.
    pub(crate) fn view_of_busy_leader(&self) -> Option<(V, u64)> {
        let shared = &self.inner.shared;
        let term = shared.busy_leader_term.load(Ordering::Acquire);
        (term != 0 && !shared.disk_full.load(Ordering::Relaxed))
            .then(|| (shared.views.borrow().clone(), term))
    }

    /// Waits until this manager has applied an entry. Returns `false` if it stops before.
    pub(crate) async fn wait_until_applied(&self, index: u64) -> bool {
        let mut applied = self.inner.shared.applied.subscribe();
        tokio::select! {
            biased;
            is_applied = async { applied.wait_for(|applied| *applied >= index).await.is_ok() } => is_applied,
            _reason = self.stopped() => false,
        }
    }

    /// Returns a receiver of this manager's status.
    pub fn status(&self) -> watch::Receiver<Status> {
        self.inner.shared.status.subscribe()
    }

    /// Waits until this manager's consensus has ended, and returns the reason.
    pub async fn stopped(&self) -> StopReason {
        let mut status = self.status();
        let ended = status.wait_for(|status| status.stopped.is_some()).await;
        ended.ok().and_then(|status| status.stopped.clone()).unwrap_or(StopReason::ShutDown)
    }

    /// Performs a linearizable read (Raft ReadIndex): returns a view that contains every write acknowledged
    /// before the call, by any manager.
    pub async fn read_index(&self) -> Result<V, ReadError> {
        let (reply, answer) = oneshot::channel();
        self.command(Command::Read { reply }).map_err(|refused| match refused {
            CommandNotSent::Full => ReadError::NoLeader,
            CommandNotSent::Stopped(reason) => ReadError::Stopped { reason },
        })?;
        match self.latency().timeout(self.inner.config.leader_timeout, answer).await {
            Ok(Ok(())) => Ok(self.inner.shared.views.borrow().clone()),
            Ok(Err(_)) => Err(ReadError::Stopped { reason: self.stop_reason() }),
            Err(_) => Err(ReadError::NoLeader),
        }
    }

    /// Removes a manager from the group, unless the remaining ones would have no quorum.
    pub async fn remove_member(&self, raft_id: u64) -> Result<(), MemberError> {
        forward::remove_member(self, raft_id).await
    }

    /// Transfers leadership to `to`, or to the manager with the most complete log. Does nothing if this
    /// manager is not the leader.
    pub async fn transfer_leadership(&self, to: Option<u64>) -> Result<(), MemberError> {
        let (reply, answer) = oneshot::channel();
        self.command(Command::Transfer { to, reply }).map_err(CommandNotSent::into_member_error)?;
        // While a write waits for space on the disk, the thread handles no commands.
        let Ok(answer) = tokio::time::timeout(LEADERSHIP_TRANSFER_TIMEOUT, answer).await else {
            return Err(MemberError::Unknown);
        };
        match answer {
            Ok(Ok(())) => {}
            Ok(Err(Refusal::NotLeader)) => return Ok(()),
            Ok(Err(Refusal::Forbidden(reason))) => return Err(MemberError::Refused(reason)),
            Ok(Err(Refusal::Busy | Refusal::ChangePending | Refusal::TransferLeadershipFirst)) => {
                return Err(MemberError::Unknown);
            }
            Err(_) => return Err(MemberError::Stopped { reason: self.stop_reason() }),
        }
        let mut status = self.status();
        let changed = status.wait_for(|status| !status.is_leader() && status.leader.is_some());
        match self.latency().timeout(LEADERSHIP_TRANSFER_TIMEOUT, changed).await {
            Ok(_) => Ok(()),
            Err(_) => Err(MemberError::Unknown),
        }
    }

    /// Encrypts the log and the snapshots of this manager with a new data key. Meanwhile it handles no messages.
    pub async fn replace_data_key(&self) -> Result<(), DataKeyError> {
        let (reply, answer) = oneshot::channel();
        // If the thread has stopped, the reply is dropped.
        let _stopped = self.inner.commands.send(Command::ReplaceDataKey { reply }).await;
        Ok(answer.await.map_err(|_| DataKeyError::Stopped { reason: self.stop_reason() })??)
    }

    /// Stops consensus, after transferring leadership if necessary. Returns once the directory is unlocked.
    pub async fn shutdown(&self) {
        if self.status().borrow().is_leader()
            && let Err(error) = self.transfer_leadership(None).await
        {
            tracing::debug!(%error, "leadership was not transferred");
        }
        self.inner.shared.stopping.store(true, Ordering::Relaxed);
        let _stopped = self.inner.commands.send(Command::Stop).await;
        self.stopped().await;
    }

    /// Returns the round-trip times from this manager.
    pub fn latency(&self) -> &identity::Latency {
        self.inner.tls.latency()
    }

    pub(crate) fn config(&self) -> &Config {
        &self.inner.config
    }

    /// Returns the point at which this group's log forked from that of a removed member, or [`Position::MAX`]
    /// if a majority removed it.
    pub(crate) fn fork_point(&self, removed: u64) -> Position {
        let force_removed = self.inner.shared.force_removed.lock().expect("no holder of the lock panics");
        force_removed.get(&removed).copied().unwrap_or(Position::MAX)
    }

    pub(crate) fn commands(&self) -> &mpsc::Sender<Command> {
        &self.inner.commands
    }

    /// Returns a client for a manager, whose connection is reused.
    pub(crate) fn client(&self, address: &str) -> RaftClient<Channel> {
        let mut clients = self.inner.clients.lock().expect("no holder of the lock panics");
        clients.entry(address.to_owned()).or_insert_with(|| client(address, &self.inner.tls)).clone()
    }

    pub(crate) fn check(&self, entry: &[u8]) -> Result<(), ProposeError> {
        let limit = crate::ENTRY_BYTES_MAX;
        match entry.len() {
            0 => Err(ProposeError::Empty),
            size if size > limit => Err(ProposeError::TooLarge { size, limit }),
            _ => Ok(()),
        }
    }

    pub(crate) fn stop_reason(&self) -> String {
        let status = self.inner.shared.status.borrow();
        status.stopped.as_ref().map_or_else(|| "it is shutting down".to_owned(), ToString::to_string)
    }

    /// Adds a member if this manager is the leader.
    pub(crate) async fn add_member_as_leader(
        &self,
        raft_id: u64,
        peer: Peer,
    ) -> Result<(), LocalChangeError> {
        self.change_membership_as_leader(|reply| Command::Add { raft_id, peer: peer.clone(), reply }).await
    }

    /// Removes a member if this manager is the leader. To remove itself, it transfers leadership, so that the
    /// caller finds the next leader.
    pub(crate) async fn remove_member_as_leader(&self, raft_id: u64) -> Result<(), LocalChangeError> {
        self.change_membership_as_leader(|reply| Command::Remove { raft_id, reply }).await
    }

    async fn change_membership_as_leader(
        &self,
        command: impl Fn(crate::command::Reply<ChangeRefused>) -> Command,
    ) -> Result<(), LocalChangeError> {
        let deadline = Instant::now() + self.latency().manager_timeout(self.inner.config.propose_timeout);
        loop {
            let (reply, answer) = oneshot::channel();
            let refusal = match self.command(command(reply)) {
                Ok(()) => match timeout_at(deadline, answer).await {
                    Ok(Ok(Ok(_))) => return Ok(()),
                    Ok(Ok(Err(ChangeRefused::Failed(error)))) => return Err(LocalChangeError::Failed(error)),
                    Ok(Ok(Err(ChangeRefused::Refusal(refusal)))) => refusal,
                    Ok(Err(_)) | Err(_) => return Err(LocalChangeError::Failed(MemberError::Unknown)),
                },
                Err(CommandNotSent::Full) => Refusal::Busy,
                Err(CommandNotSent::Stopped(reason)) => {
                    return Err(LocalChangeError::Failed(MemberError::Stopped { reason }));
                }
            };
            match refusal {
                Refusal::NotLeader => return Err(LocalChangeError::NotLeader),
                Refusal::Forbidden(reason) => {
                    return Err(LocalChangeError::Failed(MemberError::Refused(reason)));
                }
                Refusal::TransferLeadershipFirst => {
                    self.transfer_leadership(None).await.map_err(LocalChangeError::Failed)?;
                    return Err(LocalChangeError::NotLeader);
                }
                Refusal::Busy | Refusal::ChangePending => {}
            }
            if Instant::now() >= deadline {
                return Err(LocalChangeError::Failed(MemberError::Unknown));
            }
            tokio::time::sleep(self.inner.config.tick / 2).await;
        }
    }

    fn command(&self, command: Command) -> Result<(), CommandNotSent> {
        self.inner.commands.try_send(command).map_err(|error| match error {
            TrySendError::Full(_) => CommandNotSent::Full,
            TrySendError::Closed(_) => CommandNotSent::Stopped(self.stop_reason()),
        })
    }

    /// Announces a changed address of this manager to the group. Until then nobody can reach it, so it asks
    /// the other managers one by one, as a joining manager does.
    fn announce_address(&self) {
        let weak_inner = Arc::downgrade(&self.inner);
        let mut status = self.status();
        let config = self.inner.config.clone();
        let tls = self.inner.tls.clone();
        tokio::spawn(async move {
            let members = match status.wait_for(|status| !status.members.is_empty()).await {
                Ok(status) => status.members.clone(),
                Err(_) => return,
            };
            let is_me = |member: &&Member| member.raft_id == config.raft_id;
            if members.iter().find(is_me).is_none_or(|own_member| own_member.address == config.address) {
                return;
            }
            let other_members = members.iter().filter(|member| !is_me(member));
            let other_addresses: Vec<String> = other_members.map(|member| member.address.clone()).collect();
            while weak_inner.strong_count() > 0 {
                if status.borrow().is_leader() {
                    let Some(inner) = weak_inner.upgrade() else { return };
                    let own_peer = Peer { node_id: config.node_id.clone(), address: config.address.clone() };
                    if (Self { inner }).add_member_as_leader(config.raft_id, own_peer).await.is_ok() {
                        return;
                    }
                }
                match join::join(&config, &other_addresses, &tls).await {
                    Ok(_) => return,
                    Err(_) if other_addresses.is_empty() => {}
                    Err(error) => {
                        tracing::warn!(%error, "the new address of this manager could not be announced to the others")
                    }
                }
                tokio::time::sleep(config.tick * 10).await;
            }
        });
    }
}

pub(crate) enum CommandNotSent {
    Full,
    Stopped(String),
}

impl CommandNotSent {
    fn into_member_error(self) -> MemberError {
        match self {
            Self::Full => {
                MemberError::Refused("too many requests are in flight: try again in a moment".into())
            }
            Self::Stopped(reason) => MemberError::Stopped { reason },
        }
    }
}

fn first_status(config: &Config) -> Status {
    Status {
        raft_id: config.raft_id,
        role: Role::Follower,
        term: 0,
        leader: None,
        applied: 0,
        members: Arc::new([]),
        removed: Arc::new([]),
        stopped: None,
    }
}
