//! The session of an agent with this manager.

use std::collections::VecDeque;

use consensus::Proposer;
use model::{NodeId, NodeState, TaskId, TaskStatus};
use store::{TaskKey, View};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tonic::{Status, Streaming};
use wire::pb::agent_message::Kind as AgentKind;
use wire::pb::manager_message::Kind as ManagerKind;
use wire::{framing, pb};

use crate::applied_index::AppliedIndexes;
use crate::encoded_response::EncodedMessage;
use crate::fan_out::{Event, FanOutHandle};
use crate::heartbeats::HeartbeatSender;
use crate::hello::Hello;
use crate::liveness::heartbeat_period;
use crate::progress::SessionId;
use crate::report_batcher::{self, Report, ReportSender};
use crate::report_digests::ReportDigests;

/// The maximum number of reports of a node that wait to be committed, so that one node cannot fill the queue. Beyond
/// it, the session stops reading.
const PENDING_REPORTS_MAX: usize = 64;

/// The state and channels of a session.
pub(crate) struct Session {
    pub id: SessionId,
    pub proposer: Proposer,
    pub views: watch::Receiver<View>,
    pub fan_out: FanOutHandle,
    /// The reason to end all sessions.
    pub isolation: watch::Receiver<Option<&'static str>>,
    pub reports: ReportSender,
    pub heartbeats: HeartbeatSender,
    pub report_digests: ReportDigests,
    pub applied_indexes: AppliedIndexes,
    pub outbox: mpsc::Sender<EncodedMessage>,
}

impl Session {
    /// Serves the session until the agent disconnects or sends an invalid message. The agent has sent `hello` and got
    /// `welcome`, and gets no assignments from before `log_index`.
    pub async fn run(
        self,
        incoming: &mut Streaming<pb::AgentMessage>,
        hello: Hello,
        welcome: pb::Welcome,
        log_index: u64,
    ) -> Result<(), Status> {
        let mut isolation = self.isolation.clone();
        let is_isolated = async { isolation.wait_for(Option::is_some).await.ok().and_then(|reason| *reason) };
        let exchange = async {
            // Heartbeats are read also while a slow link takes the assignments.
            tokio::select! {
                result = self.receive(incoming, hello) => result,
                result = self.send_assignments(welcome, log_index) => result,
            }
        };
        tokio::select! {
            reason = is_isolated => Err(reason.map_or_else(stopping, Status::unavailable)),
            result = exchange => result,
        }
    }

    async fn receive(
        &self,
        incoming: &mut Streaming<pb::AgentMessage>,
        mut hello: Hello,
    ) -> Result<(), Status> {
        // Commits are awaited in the background, so that they do not delay the processing of heartbeats.
        let mut pending_commits = JoinSet::new();
        let mut lease_reads = JoinSet::new();
        self.record_heartbeat(&hello)?;
        self.report(hello.to_report(), hello.size_bytes).await?;
        while let Some(message) = incoming.message().await? {
            let Some(kind) = message.kind else { continue };
            self.record_heartbeat(&hello)?;
            match kind {
                AgentKind::Hello(next) => {
                    hello = Hello::parse(self.id.node, next)?;
                    self.report(hello.to_report(), hello.size_bytes).await?;
                }
                AgentKind::Heartbeat(heartbeat) => {
                    if let Some(digest) = heartbeat.report_digest {
                        self.report_digests.insert(self.id.node, digest);
                    }
                    let needs_repeat = hello.needs_repeat(&self.views.borrow());
                    if needs_repeat {
                        self.report(hello.to_report(), hello.size_bytes).await?;
                    }
                }
                AgentKind::Applied(applied) => {
                    self.applied_indexes.update(|progress| progress.applied(self.id, applied.log_index));
                }
                AgentKind::LeaseRequest(request) => {
                    // The agent repeats a request that is dropped.
                    if lease_reads.is_empty() || lease_reads.try_join_next().is_some() {
                        lease_reads.spawn(self.grant_lease(request.sequence));
                    }
                }
                AgentKind::Keeper(report) => {
                    let size = wire::size_of(&report);
                    let report = report
                        .try_into()
                        .map_err(|error: wire::Error| Status::invalid_argument(error.to_string()))?;
                    self.report(Report::Keeper { node: self.id.node, report }, size).await?;
                }
                AgentKind::Statuses(batch) => self.report_statuses(batch, &mut pending_commits).await?,
            }
        }
        Ok(())
    }

    /// Counts any message as a heartbeat, unless the cluster has come to need more than the node supports.
    fn record_heartbeat(&self, hello: &Hello) -> Result<(), Status> {
        let view = self.views.borrow();
        hello.check(&view)?;
        self.heartbeats.send(
            self.id.node,
            view.node(self.id.node).ok_or_else(removed)?.status.state == NodeState::Ready,
        );
        Ok(())
    }

    /// Grants a lease after every order to stop from before its request; not without a quorum.
    fn grant_lease(&self, sequence: u64) -> impl Future<Output = ()> + use<> {
        let (id, proposer, fan_out) = (self.id, self.proposer.clone(), self.fan_out.clone());
        async move {
            if let Ok(view) = proposer.read_linearizable().await {
                fan_out.grant_lease(id, view.index(), sequence);
            }
        }
    }

    async fn report_statuses(
        &self,
        batch: pb::StatusReports,
        pending_commits: &mut JoinSet<()>,
    ) -> Result<(), Status> {
        let (stored, done) = oneshot::channel();
        let size = wire::size_of(&batch);
        let statuses = self.filter_own_tasks(parse_statuses(batch.reports)?);
        self.report(Report::Statuses { node: self.id.node, statuses, stored }, size).await?;
        let (outbox, sequence) = (self.outbox.clone(), batch.sequence);
        pending_commits.spawn(async move {
            if done.await.is_ok() {
                let _agent_gone =
                    outbox.send(encode(ManagerKind::Stored(pb::StatusesStored { sequence }))).await;
            }
        });
        while pending_commits.try_join_next().is_some() {}
        if pending_commits.len() >= PENDING_REPORTS_MAX {
            pending_commits.join_next().await;
        }
        Ok(())
    }

    async fn send_assignments(&self, mut last_welcome: pb::Welcome, first_index: u64) -> Result<(), Status> {
        let subscribe = || self.fan_out.subscribe(self.id, first_index).ok_or_else(stopping);
        let (mut events, mut sequence) = (subscribe()?, 0);
        let mut applied_by_all = self.applied_indexes.applied_by_all();
        // The log indexes that all nodes have to apply before the node may stop tasks, oldest first.
        let mut awaited_indexes = VecDeque::new();
        loop {
            let event = tokio::select! {
                event = events.recv() => event,
                log_index = wait_for_index(&mut applied_by_all, awaited_indexes.front().copied()) => {
                    awaited_indexes.retain(|awaited_index| *awaited_index > log_index);
                    self.send(encode(ManagerKind::AppliedByAll(pb::AppliedByAll { log_index }))).await?;
                    continue;
                }
            };
            // The complete set replaces the differences that have accumulated.
            match event.filter(|_| !events.is_closed()) {
                None => (events, sequence) = (subscribe()?, 0),
                Some(Event::NodeRemoved) => return Err(removed()),
                Some(Event::Welcome(welcome)) if *welcome == last_welcome => {}
                Some(Event::Welcome(welcome)) => {
                    last_welcome = *welcome;
                    self.send(encode(ManagerKind::Welcome(last_welcome.clone()))).await?;
                }
                Some(Event::LeaseGrant { sequence }) => {
                    self.send(encode(ManagerKind::LeaseGrant(pb::LeaseGrant { sequence }))).await?;
                }
                Some(Event::Assignment { log_index, mut update }) => {
                    awaited_indexes.extend(update.has_stopping_tasks.then_some(log_index));
                    update.parts.insert(0, framing::assignment_header(sequence, log_index, &update.parts));
                    sequence += 1;
                    self.send(update.parts).await?;
                }
            }
        }
    }

    /// Returns the statuses of tasks that are assigned to the node. Statuses of other tasks must not compete with
    /// those from the tasks' own nodes.
    fn filter_own_tasks(&self, statuses: Vec<(TaskId, TaskStatus)>) -> Vec<(TaskKey, TaskStatus)> {
        let (view, count) = (self.views.borrow().clone(), statuses.len());
        let own_task = |id| view.task(id).filter(|task| task.node == Some(self.id.node));
        let statuses: Vec<_> = statuses
            .into_iter()
            .filter_map(|(id, status)| Some((TaskKey::of(own_task(id)?), status)))
            .collect();
        if statuses.len() < count {
            let refused = count - statuses.len();
            tracing::debug!(node = %self.id.node, refused, "ignored reports on tasks that are not assigned to the node");
        }
        statuses
    }

    async fn report(&self, report: Report, message_bytes: usize) -> Result<(), Status> {
        let result = self.reports.send(report, message_bytes).await;
        result.map_err(|report_batcher::Stopping| stopping())
    }

    async fn send(&self, message: EncodedMessage) -> Result<(), Status> {
        self.outbox.send(message).await.map_err(|_| Status::cancelled("the agent has left"))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.fan_out.unsubscribe(self.id);
        self.applied_indexes.update(|progress| progress.close(self.id));
    }
}

pub(crate) fn encode(kind: ManagerKind) -> EncodedMessage {
    vec![framing::frame(&pb::ManagerMessage { kind: Some(kind) })]
}

fn stopping() -> Status {
    Status::unavailable("this manager is stopping")
}

fn removed() -> Status {
    Status::permission_denied("this node was removed from the cluster")
}

/// Returns the welcome message, which is sent at the start of a session and after each change of its content.
pub(crate) fn welcome(node: NodeId, view: &View) -> pb::Welcome {
    let cluster = view.cluster();
    let period = heartbeat_period(view);
    let role = view.node(node).map_or("", |node| node.role.as_str());
    pb::Welcome {
        node_id: node.to_string(),
        heartbeat_period_ms: period.as_millis() as u64,
        role: role.into(),
        trusted_roots_pem: cluster.map(|cluster| cluster.trusted_roots_pem()).unwrap_or_default(),
    }
}

/// Waits until all nodes have applied the assignments up to the awaited log index.
async fn wait_for_index(applied_by_all: &mut watch::Receiver<u64>, awaited_index: Option<u64>) -> u64 {
    let Some(awaited_index) = awaited_index else { return std::future::pending().await };
    let result =
        applied_by_all.wait_for(|log_index| *log_index >= awaited_index).await.map(|log_index| *log_index);
    match result {
        Ok(log_index) => log_index,
        // The manager and this session are stopping.
        Err(_) => std::future::pending().await,
    }
}

fn parse_statuses(reports: Vec<pb::StatusReport>) -> Result<Vec<(TaskId, TaskStatus)>, Status> {
    let refuse = |error: String| Status::invalid_argument(error);
    reports
        .into_iter()
        .map(|report| {
            let task: TaskId = report.task.ok_or_else(|| refuse("a report lacks its task".into()))?.into();
            let status = report.status.ok_or_else(|| refuse(format!("report on {task} lacks its status")))?;
            Ok((task, status.try_into().map_err(|error: wire::Error| refuse(error.to_string()))?))
        })
        .collect()
}
