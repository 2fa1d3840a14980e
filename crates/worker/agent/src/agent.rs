//! The main loop of the agent, which processes messages of the manager and reports of the runners.

mod disconnected;
mod own_node;
mod runners;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use file_system::unblock;
use model::{NodeId, TaskId};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use wire::assignment::Assignment;
use wire::pb;

use crate::config::{Config, Connection, DesiredCertificate};
use crate::connections::Connections;
use crate::endpoint_overrides::EndpointOverrides;
use crate::journal::{self, AgentState, Journal};
use crate::keepers::Keepers;
use crate::known_nodes::{KnownNodes, update_node_ids};
use crate::lease::Leases;
use crate::local_statuses::LocalStatuses;
use crate::logs::LogStreams;
use crate::network_reconciler::{self, NetworkSnapshot};
use crate::network_state::JOURNAL_INDEX;
use crate::peers::PeerStatuses;
use crate::runner::{PendingExit, StatusReport};
use crate::runtime::{self, Runtime, TaskAssignment, TaskContainer};
use crate::session::{SessionEvent, SessionLoop};
use crate::session_sender::SessionSender;
use crate::task_assignment::affected_tasks;
use crate::volume_gate::VolumeGate;
use runners::RunnerExit;

/// The minimum interval between writes of the journal. The first change is written immediately, since a restarted
/// agent uses the journal until a manager has sent the complete assignments.
pub(crate) const JOURNAL_WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// The pause after a failed write of the journal, for example on a full disk.
const JOURNAL_RETRY_BACKOFF: Duration =
    if cfg!(test) { Duration::from_millis(10) } else { Duration::from_secs(1) };
/// The capacity of the queue of session events; the session stops reading when it is full.
const EVENT_QUEUE_CAPACITY: usize = 64;

/// An error returned when the agent cannot start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The journal cannot be read.
    #[error(transparent)]
    Journal(#[from] journal::Error),
    /// The existing containers cannot be listed. Without the list, every task would be considered lost.
    #[error("see which containers are on this host")]
    ListContainers(#[source] runtime::Error),
}

/// The agent of a node.
pub struct Agent {
    config: Config,
    runtime: Arc<dyn Runtime>,
    /// Shared with the task that writes the journal, which is slow compared to the main loop.
    state: Arc<AgentState>,
    log_index: u64,
    sequence: u64,
    is_dirty: bool,
    journal: Journal,
    /// The write in progress, if any, which ends with its error.
    writing: JoinSet<Option<journal::Error>>,
    /// Set since the last write failed, so that the error is logged once.
    has_journal_failed: bool,
    assignments: BTreeMap<TaskId, watch::Sender<TaskAssignment>>,
    runners: JoinSet<RunnerExit>,
    /// Tasks that may have a container, since their runner or the removal of an old container has not finished.
    active_tasks: BTreeSet<TaskId>,
    permits: Arc<Semaphore>,
    volume_gate: VolumeGate,
    leases: Leases,
    keepers: Keepers,
    /// Set from the first assignment of a session until its end.
    has_session: watch::Sender<bool>,
    local_statuses: watch::Sender<LocalStatuses>,
    peer_statuses: watch::Sender<PeerStatuses>,
    /// Those in the latest snapshot of `networks`.
    overrides: EndpointOverrides,
    /// The tasks with a [`PendingExit`].
    exited_tasks: BTreeSet<TaskId>,
    pending_exits: (mpsc::UnboundedSender<PendingExit>, mpsc::UnboundedReceiver<PendingExit>),
    reports: (mpsc::UnboundedSender<StatusReport>, mpsc::UnboundedReceiver<StatusReport>),
    /// The latest assignments that affect networks.
    networks: watch::Sender<NetworkSnapshot>,
    applied: watch::Sender<u64>,
    /// The log index that all live nodes have applied.
    applied_by_all: watch::Sender<u64>,
    managers: watch::Sender<Vec<String>>,
    /// The managers in the assignments, with their addresses.
    manager_nodes: watch::Sender<BTreeMap<NodeId, String>>,
    /// The same without those of the journal, which may be outdated after a power loss.
    assigned_managers: watch::Sender<Vec<String>>,
    /// The ids of all nodes, likewise only from a session.
    cluster_nodes: watch::Sender<BTreeSet<String>>,
    /// The desired certificate of this node, as sent in the last session.
    desired_certificate: watch::Sender<Option<DesiredCertificate>>,
    connection_error: watch::Sender<String>,
    is_registered: watch::Sender<bool>,
    preferred: Vec<String>,
    latency: identity::Latency,
    session: Option<SessionSender>,
    logs: LogStreams,
    connections: Connections,
    existing_containers: BTreeMap<TaskId, TaskContainer>,
    #[cfg(feature = "simulation")]
    observer: Option<AssignmentObserver>,
}

/// Receives the log index and all items of an agent after each assignment.
#[cfg(feature = "simulation")]
type AssignmentObserver = Box<dyn FnMut(u64, &wire::assignment::AssignmentItems) + Send + Sync>;

impl Agent {
    /// Reads the journal and lists the host's containers, so that running ones are taken over.
    pub async fn open(config: Config, runtime: Arc<dyn Runtime>) -> Result<Self, OpenError> {
        let (journal, state) = Journal::open(config.file_system.clone(), &config.dir)?;
        let containers = runtime.list_containers().await.map_err(OpenError::ListContainers)?;
        let existing_containers =
            containers.into_iter().map(|container| (container.task, container)).collect();
        Ok(Self {
            permits: Arc::new(Semaphore::new(config.concurrency.max(1))),
            volume_gate: VolumeGate::default(),
            leases: Leases::open(config.file_system.clone(), &config.dir, config.clock),
            keepers: Keepers::new(runtime.clone()),
            has_session: watch::Sender::default(),
            local_statuses: watch::Sender::default(),
            peer_statuses: watch::Sender::default(),
            overrides: EndpointOverrides::default(),
            exited_tasks: BTreeSet::new(),
            pending_exits: mpsc::unbounded_channel(),
            connections: Connections::new(config.api_connections.clone()),
            config,
            runtime,
            state: Arc::new(state),
            log_index: 0,
            sequence: 0,
            is_dirty: false,
            journal,
            writing: JoinSet::new(),
            has_journal_failed: false,
            assignments: BTreeMap::new(),
            runners: JoinSet::new(),
            active_tasks: BTreeSet::new(),
            reports: mpsc::unbounded_channel(),
            networks: watch::channel(NetworkSnapshot::default()).0,
            applied: watch::channel(0).0,
            applied_by_all: watch::channel(0).0,
            managers: watch::channel(Vec::new()).0,
            manager_nodes: watch::Sender::default(),
            assigned_managers: watch::Sender::default(),
            cluster_nodes: watch::Sender::default(),
            desired_certificate: watch::channel(None).0,
            connection_error: watch::Sender::default(),
            is_registered: watch::Sender::default(),
            preferred: Vec::new(),
            latency: identity::Latency::default(),
            session: None,
            logs: LogStreams::default(),
            existing_containers,
            #[cfg(feature = "simulation")]
            observer: None,
        })
    }

    #[cfg(feature = "simulation")]
    pub fn observe_assignments(&mut self, observer: AssignmentObserver) {
        self.observer = Some(observer);
    }

    /// Returns a watch on the addresses of all known managers.
    pub fn managers(&self) -> watch::Receiver<Vec<String>> {
        self.managers.subscribe()
    }

    /// Returns a watch on the managers that the cluster has named, with their addresses.
    pub fn manager_nodes(&self) -> watch::Receiver<BTreeMap<NodeId, String>> {
        self.manager_nodes.subscribe()
    }

    /// Returns a watch on the addresses of the managers, which changes only with the assignments of a session.
    pub fn assigned_managers(&self) -> watch::Receiver<Vec<String>> {
        self.assigned_managers.subscribe()
    }

    /// Returns a watch on the ids of all nodes. It is empty until a session has sent them: the journal may have removed ones.
    pub fn cluster_nodes(&self) -> watch::Receiver<BTreeSet<String>> {
        self.cluster_nodes.subscribe()
    }

    /// Returns a watch on the certificate that this node should have; `None` until a manager has sent it.
    pub fn desired_certificate(&self) -> watch::Receiver<Option<DesiredCertificate>> {
        self.desired_certificate.subscribe()
    }

    /// Returns a watch on the reasons why no manager gives this node a session; empty while one does, or may.
    pub fn connection_error(&self) -> watch::Receiver<String> {
        self.connection_error.subscribe()
    }

    /// Runs until `stop` is `true`. Containers keep running afterwards.
    pub async fn run(mut self, connection: Connection, mut stop: watch::Receiver<bool>) {
        let (event_sender, mut events) = mpsc::channel(EVENT_QUEUE_CAPACITY);
        self.latency = connection.tls.latency().clone();
        self.preferred.clone_from(&connection.managers);
        self.update_known_nodes();
        let mut helpers = JoinSet::new();
        helpers.spawn(self.poll_peers(&connection));
        let sessions = SessionLoop {
            tls: connection.tls,
            runtime: self.runtime.clone(),
            address: connection.address,
            managers: self.managers.subscribe(),
            manager_nodes: self.manager_nodes.subscribe(),
            last_manager: connection.last_manager,
            events: event_sender,
            connection_error: self.connection_error.clone(),
            lease_requested: Arc::default(),
        };
        let lease_requested = sessions.lease_requested.clone();
        helpers.spawn(sessions.run());
        let mut applied = self.applied.subscribe();
        let (runtime, snapshots) = (self.runtime.clone(), self.networks.subscribe());
        helpers.spawn(network_reconciler::reconcile(
            self.config.node,
            runtime,
            snapshots,
            self.applied.clone(),
        ));
        let (mut peer_statuses, mut unreachable_nodes) =
            (self.peer_statuses.subscribe(), self.runtime.unreachable_nodes());
        self.restore();
        loop {
            tokio::select! {
                Some(event) = events.recv() => self.on_event(event),
                Some(report) = self.reports.1.recv() => self.on_report(report),
                Some(ended) = self.runners.join_next() => self.on_runner_exit(ended),
                Some(exit) = self.pending_exits.1.recv() => self.on_pending_exit(exit),
                Ok(()) = applied.changed() => {}
                Ok(()) = peer_statuses.changed() => {}
                Ok(()) = unreachable_nodes.changed() => {}
                sequence = self.leases.next_request() => {
                    lease_requested.notify_waiters();
                    self.session.iter().for_each(|manager| manager.request_lease(sequence));
                }
                Some(result) = self.writing.join_next() => self.on_journal_write(result),
                _ = stop.wait_for(|stop| *stop) => break,
            }
            self.drain_reports();
            self.update_overrides();
            if let Some(manager) = &mut self.session {
                manager.flush(*self.applied.borrow());
            }
            self.write_journal();
        }
        helpers.shutdown().await;
        self.runners.shutdown().await;
        self.drain_reports();
        while let Some(result) = self.writing.join_next().await {
            self.on_journal_write(result);
        }
        self.write_journal();
        while self.writing.join_next().await.is_some() {}
    }

    /// Continues with the assignments in the journal, before a session is opened.
    fn restore(&mut self) {
        self.apply_own_node();
        self.reconcile(self.known_tasks());
        self.update_known_nodes();
        if !self.state.items.is_empty() {
            self.publish_networks(JOURNAL_INDEX);
        }
    }

    fn publish_networks(&mut self, log_index: u64) {
        self.overrides = self.current_overrides();
        let items = self.overrides.apply(&self.state.items);
        self.networks.send_replace(NetworkSnapshot { log_index, items });
    }

    fn on_event(&mut self, event: SessionEvent) {
        match event {
            SessionEvent::Opened { outbox, bulk, session_guard } => {
                self.keepers.report_to(&outbox);
                let statuses = self.state.statuses.clone().into_iter().collect();
                self.session = Some(SessionSender::new(outbox, *bulk, session_guard, statuses));
                self.sequence = 0;
                self.leases.renew_now();
            }
            SessionEvent::Closed => {
                self.session = None;
                self.has_session.send_if_modified(std::mem::take);
            }
            SessionEvent::Message(kind) => self.on_message(kind),
        }
    }

    fn on_message(&mut self, kind: pb::manager_message::Kind) {
        match kind {
            pb::manager_message::Kind::Welcome(welcome) => {
                if let Ok(role) = welcome.role.parse() {
                    let certificate = DesiredCertificate { role, roots_pem: welcome.trusted_roots_pem };
                    self.desired_certificate.send_replace(Some(certificate));
                }
            }
            pb::manager_message::Kind::Assignment(assignment) => match Assignment::try_from(assignment) {
                Ok(assignment) => self.on_assignment(assignment),
                Err(error) => {
                    tracing::error!(%error, "could not decode an assignment, opening a new session");
                    self.session = None;
                }
            },
            pb::manager_message::Kind::Stored(stored) => {
                if let Some(manager) = &mut self.session {
                    manager.stored(stored.sequence);
                }
            }
            pb::manager_message::Kind::Logs(query) => {
                if let Some(manager) = &self.session {
                    self.logs.answer(query, self.config.node, self.runtime.clone(), manager.bulk_client());
                }
            }
            pb::manager_message::Kind::Connection(request) => {
                if let Some(manager) = &self.session {
                    self.connections.open(request, manager.bulk_client());
                }
            }
            pb::manager_message::Kind::LeaseGrant(grant) => {
                // Assignments may have been missed in a session that this agent has given up.
                if self.session.is_some() {
                    self.leases.grant(grant.sequence);
                }
            }
            pb::manager_message::Kind::LogsEnd(end) => self.logs.cancel(&end.id),
            pb::manager_message::Kind::AppliedByAll(applied) => {
                self.applied_by_all.send_modify(|log_index| *log_index = applied.log_index.max(*log_index));
            }
        }
    }

    fn on_assignment(&mut self, assignment: Assignment) {
        if assignment.sequence != 0 && assignment.sequence != self.sequence + 1 {
            tracing::warn!(
                expected = self.sequence + 1,
                got = assignment.sequence,
                "missed an assignment, opening a new session"
            );
            self.session = None;
            return;
        }
        self.sequence = assignment.sequence;
        self.log_index = assignment.log_index;
        let is_complete = assignment.sequence == 0;
        let affects_networks = assignment.affects_networks();
        let affects_nodes = assignment.affects_nodes();
        if affects_nodes {
            self.cluster_nodes.send_modify(|nodes| update_node_ids(nodes, &assignment));
        }
        let tasks = affected_tasks(&assignment, &self.state.items);
        self.keepers.apply(&assignment);
        assignment.apply(&mut Arc::make_mut(&mut self.state).items);
        #[cfg(feature = "simulation")]
        self.observer.iter_mut().for_each(|observe| observe(self.log_index, &self.state.items));
        self.is_dirty = true;
        // New tasks need the project files that are assigned with them.
        if affects_nodes {
            self.apply_own_node();
        }
        self.reconcile(tasks.unwrap_or_else(|| self.known_tasks()));
        if is_complete {
            self.has_session.send_replace(true);
            self.remove_orphaned_containers();
        }
        if affects_nodes {
            self.update_known_nodes();
            self.assigned_managers.send_replace(self.manager_nodes.borrow().values().cloned().collect());
        }
        if affects_networks {
            self.publish_networks(self.log_index);
        }
    }

    /// Publishes what connections to managers depend on: their addresses, and the size of the cluster.
    fn update_known_nodes(&self) {
        let KnownNodes { count, managers, addresses } = KnownNodes::of(&self.state.items, &self.preferred);
        self.latency.set_cluster_size(count);
        self.manager_nodes.send_replace(managers);
        self.managers.send_if_modified(|current| {
            let differs = *current != addresses;
            *current = addresses;
            differs
        });
    }

    /// Handles the end of a write. After a failure, the state is written again, even if it does not change.
    fn on_journal_write(&mut self, result: Result<Option<journal::Error>, tokio::task::JoinError>) {
        if matches!(result, Ok(None)) {
            self.leases.confirm_journal_write();
        }
        let error = result.ok().flatten();
        let has_failed = error.is_some();
        if let Some(error) = error.filter(|_| !self.has_journal_failed) {
            let error: &dyn std::error::Error = &error;
            tracing::error!(
                error,
                "could not write the journal, retrying; the latest tasks would be lost if the agent restarted without a manager"
            );
        }
        self.has_journal_failed = has_failed;
        self.is_dirty |= has_failed;
    }

    /// Starts to write the changed state to the journal, unless a write is still in progress.
    fn write_journal(&mut self) {
        while let Some(result) = self.writing.try_join_next() {
            self.on_journal_write(result);
        }
        if !self.is_dirty || !self.writing.is_empty() {
            return;
        }
        self.is_dirty = false;
        self.leases.begin_journal_write();
        let (journal, state) = (self.journal.clone(), self.state.clone());
        let file_system = self.config.file_system.clone();
        self.writing.spawn(async move {
            let error = unblock(&*file_system, move || journal.write(&state)).await.err();
            let pause = if error.is_some() { JOURNAL_RETRY_BACKOFF } else { JOURNAL_WRITE_INTERVAL };
            tokio::time::sleep(pause).await;
            error
        });
    }
}

#[cfg(test)]
mod tests;
