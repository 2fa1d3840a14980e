//! The main loop of the agent, which processes messages of the manager and reports of the runners.

mod own_node;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use file_system::unblock;
use futures_util::FutureExt;
use model::{NodeId, TaskId, TaskState};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use wire::assignment::{Assignment, AssignmentItem, ItemKey};
use wire::pb;

use crate::config::{Config, Connection, DesiredCertificate};
use crate::connections::Connections;
use crate::journal::{self, AgentState, Journal};
use crate::keepers::Keepers;
use crate::known_nodes::{KnownNodes, update_node_ids};
use crate::lease::Leases;
use crate::logs::LogStreams;
use crate::network_reconciler::{self, NetworkSnapshot};
use crate::network_state::JOURNAL_INDEX;
use crate::recovery::{cause_after_reboot, lose_prepared, recover_status};
use crate::restarted_tasks::RestartedTasks;
use crate::runner::{self, Runner, StatusReport};
use crate::runtime::{self, ContainerPhase, Runtime, TaskAssignment, TaskContainer};
use crate::session::{SessionEvent, SessionLoop};
use crate::session_sender::SessionSender;
use crate::task_assignment::{
    affected_tasks, assigned_task, assigned_tasks, task_assignment, update_assignment,
};
use crate::volume_gate::VolumeGate;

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
    restarted: RestartedTasks,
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

/// The end of a runner.
struct RunnerExit {
    task: TaskId,
    /// Set if the runner panicked. Its container was removed in this case.
    has_panicked: bool,
}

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
            restarted: RestartedTasks::default(),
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
        let mut helpers = JoinSet::new();
        helpers.spawn(sessions.run());
        let mut applied = self.applied.subscribe();
        let (runtime, snapshots) = (self.runtime.clone(), self.networks.subscribe());
        helpers.spawn(network_reconciler::reconcile(
            self.config.node,
            runtime,
            snapshots,
            self.applied.clone(),
        ));
        self.restore();
        loop {
            tokio::select! {
                Some(event) = events.recv() => self.on_event(event),
                Some(report) = self.reports.1.recv() => self.on_report(report),
                Some(ended) = self.runners.join_next() => self.on_runner_exit(ended),
                Ok(()) = applied.changed() => {}
                sequence = self.leases.next_request() => {
                    lease_requested.notify_waiters();
                    self.session.iter().for_each(|manager| manager.request_lease(sequence));
                }
                Some(result) = self.writing.join_next() => self.on_journal_write(result),
                _ = stop.wait_for(|stop| *stop) => break,
            }
            self.drain_reports();
            if self.restarted.is_changed() {
                let log_index = self.networks.borrow().log_index;
                self.publish_networks(log_index);
            }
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
        let items = self.restarted.restore_endpoints(&self.state.items);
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
            SessionEvent::Closed => self.session = None,
            SessionEvent::Message(kind) => self.on_message(kind),
        }
    }

    fn on_message(&mut self, kind: pb::manager_message::Kind) {
        match kind {
            pb::manager_message::Kind::Welcome(welcome) => {
                // Managers of earlier versions do not send the role.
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

    /// Returns the tasks that are assigned, or were so at the last reconciliation.
    fn known_tasks(&self) -> BTreeSet<TaskId> {
        let former = self.assignments.keys().chain(self.state.statuses.keys()).copied();
        assigned_tasks(&self.state.items).chain(former).chain(self.volume_gate.tasks()).collect()
    }

    /// Starts a runner for each new task, sends the latest assignment to existing runners, and drops the assignments
    /// of removed tasks.
    fn reconcile(&mut self, tasks: BTreeSet<TaskId>) {
        let items = self.state.items.clone();
        let is_desired =
            |id: &TaskId| assigned_task(&items, *id).is_some_and(|it| !it.desired_state.is_stop());
        self.volume_gate.update(&tasks, &items);
        for id in &tasks {
            self.restarted.update(*id, &self.state);
            let Some(task) = assigned_task(&items, *id) else {
                self.assignments.remove(id);
                Arc::make_mut(&mut self.state).statuses.remove(id);
                continue;
            };
            match (self.assignments.get(&task.id), task_assignment(task, self.log_index, &items)) {
                (Some(sender), Some(assignment)) => update_assignment(sender, assignment),
                // The spec and networks are not needed to stop a task.
                (Some(sender), None) => {
                    let previous = sender.borrow().clone();
                    update_assignment(
                        sender,
                        TaskAssignment { task: task.clone(), log_index: self.log_index, ..previous },
                    );
                }
                (None, Some(assignment)) if self.may_have_run_already(&assignment) => {}
                // A previous container of the same task is removed first.
                (None, Some(assignment)) if !self.active_tasks.contains(&task.id) => {
                    self.start_runner(assignment)
                }
                (None, Some(_) | None) => {}
            }
        }
        self.leases.retain(is_desired);
    }

    /// Returns `true` if the task has to wait for the status that the managers have. After a power loss, the journal may
    /// show the task of a job as new although it has run. A task that is only to be prepared may be such a task.
    fn may_have_run_already(&self, assignment: &TaskAssignment) -> bool {
        assignment.log_index == 0
            && matches!(assignment.task.desired_state, TaskState::Ready | TaskState::Complete)
            && !self.existing_containers.contains_key(&assignment.task.id)
    }

    fn start_runner(&mut self, assignment: TaskAssignment) {
        let task = assignment.task.id;
        let mut status = assignment.task.status.clone();
        if let Some(saved) = self.state.statuses.get(&task)
            && saved.state >= status.state
        {
            status.clone_from(saved);
        }
        let container = self.existing_containers.remove(&task);
        let recovered_cause = cause_after_reboot(&assignment.task, container.as_ref())
            .filter(|_| self.runtime.has_host_restarted());
        let (phase, now) = (container.as_ref().map(|it| it.phase), (self.config.clock)());
        let mut is_changed = recover_status(&mut status, container, now);
        is_changed |= self.runtime.has_host_restarted() && lose_prepared(&mut status, phase, now);
        let lease = self.leases.add(&assignment);
        // The lease waits for the next write, also if the journal has the task already.
        self.is_dirty |= lease.is_some();
        let (sender, assignments) = watch::channel(assignment);
        let runner = Runner {
            runtime: self.runtime.clone(),
            assignments,
            status: status.clone(),
            recovered_cause,
            unresponsive_since: None,
            reports: self.reports.0.clone(),
            permits: self.permits.clone(),
            volume_gate: self.volume_gate.clone(),
            lease,
            applied_by_all: self.applied_by_all.subscribe(),
            networks: self.networks.subscribe(),
            clock: self.config.clock,
        };
        self.assignments.insert(task, sender);
        // After a restart, the runtime cannot tell a task that has ended before its start from one that will start.
        let holds_volumes = status.state.is_terminal() && phase == Some(ContainerPhase::Created);
        if is_changed {
            self.on_report(StatusReport { task, status });
        }
        self.spawn_runner(task, async move {
            if holds_volumes {
                runner.runtime.release(task).await;
            }
            runner.run().await;
        });
    }

    /// Removes containers whose tasks are not assigned to this node any more.
    fn remove_orphaned_containers(&mut self) {
        let items = &self.state.items;
        let orphaned: Vec<TaskContainer> = self
            .existing_containers
            .extract_if(.., |task, _| !items.contains_key(&ItemKey::Task(*task)))
            .map(|(_, container)| container)
            .collect();
        for TaskContainer { task, phase: _ } in orphaned {
            tracing::info!(%task, "removing a container that no task owns");
            let runtime = self.runtime.clone();
            self.spawn_runner(task, async move { runner::remove_container(&*runtime, task).await });
        }
    }

    /// Spawns the work on a task. If it panics, the task's container is removed, so that it does not run unmanaged.
    fn spawn_runner(&mut self, task: TaskId, work: impl Future<Output = ()> + Send + 'static) {
        let runtime = self.runtime.clone();
        self.active_tasks.insert(task);
        self.runners.spawn(async move {
            let has_panicked = AssertUnwindSafe(work).catch_unwind().await.is_err();
            if has_panicked {
                tracing::error!(%task, "the work on a task panicked; removing its container");
                let _panicked_again =
                    AssertUnwindSafe(runner::remove_container(&*runtime, task)).catch_unwind().await;
            }
            RunnerExit { task, has_panicked }
        });
    }

    fn on_report(&mut self, report: StatusReport) {
        // The runner of a withdrawn assignment reports the stop of its container. If the task has been assigned again
        // meanwhile, that status would end it.
        if !self.assignments.contains_key(&report.task) {
            return;
        }
        Arc::make_mut(&mut self.state).statuses.insert(report.task, report.status.clone());
        self.restarted.update(report.task, &self.state);
        self.is_dirty = true;
        if let Some(manager) = &mut self.session {
            manager.report(report.task, report.status);
        }
    }

    fn drain_reports(&mut self) {
        while let Ok(report) = self.reports.1.try_recv() {
            self.on_report(report);
        }
    }

    fn on_runner_exit(&mut self, result: Result<RunnerExit, tokio::task::JoinError>) {
        let RunnerExit { task, has_panicked } = match result {
            Ok(exit) => exit,
            // Panics are caught inside, and the work is not aborted before the main loop has ended.
            Err(error) => return tracing::error!(%error, "the work on a task was aborted"),
        };
        // Its last reports must not be taken for those of the next runner.
        self.drain_reports();
        self.active_tasks.remove(&task);
        if has_panicked {
            self.report_panic(task);
        }
        if !self.assignments.contains_key(&task) && self.state.items.contains_key(&ItemKey::Task(task)) {
            self.reconcile([task].into());
        }
    }

    fn report_panic(&mut self, task: TaskId) {
        let Some(AssignmentItem::Task(assigned)) = self.state.items.get(&ItemKey::Task(task)) else { return };
        let mut status = self.state.statuses.get(&task).unwrap_or(&assigned.status).clone();
        if !status.state.is_terminal() {
            status.state = TaskState::Failed;
            status.at = (self.config.clock)();
            status.err = "the agent panicked while it ran this task: see the daemon's log".into();
            self.on_report(StatusReport { task, status });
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
