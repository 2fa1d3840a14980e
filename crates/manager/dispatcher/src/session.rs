//! The session of an agent with this manager.

use std::collections::VecDeque;
use std::time::Duration;

use consensus::Proposer;
use identity::Latency;
use model::{NodeId, TaskId, TaskStatus};
use store::View;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tonic::{Status, Streaming};
use wire::assignment::Assignment;
use wire::pb;
use wire::pb::agent_message::Kind as AgentKind;

use crate::applied_index::{AppliedIndexes, SessionTracker};
use crate::assignment::{self, AssignmentInput, ManagerAddresses};
use crate::heartbeats::HeartbeatSender;
use crate::hello::{self, Hello};
use crate::report_batcher::{self, Report, ReportSender};
use crate::report_digests::ReportDigests;

/// The time for which sessions continue without a leader: longer than an election, shorter than the time after which
/// the nodes would be considered down.
const LEADERLESS_TIMEOUT: Duration = Duration::from_millis(if cfg!(test) { 200 } else { 2500 });
/// The maximum number of reports of a node that wait to be committed, so that one node cannot fill the queue. Beyond
/// it, the session stops reading.
const PENDING_REPORTS_MAX: usize = 64;

/// The state and channels of a session.
pub(crate) struct Session {
    pub node: NodeId,
    pub proposer: Proposer,
    pub managers: watch::Receiver<ManagerAddresses>,
    pub reports: ReportSender,
    pub heartbeats: HeartbeatSender,
    pub report_digests: ReportDigests,
    /// The log indexes that its node has applied.
    pub applied_indexes: AppliedIndexes,
    pub outbox: mpsc::Sender<pb::ManagerMessage>,
    /// The last welcome message sent to the agent.
    pub welcome: pb::Welcome,
}

/// The state that was last sent to the node.
struct SentState {
    view: View,
    managers: ManagerAddresses,
    sequence: u64,
    tracker: SessionTracker,
    /// The log indexes that all nodes have to apply before the node may stop tasks, oldest first.
    awaited_indexes: VecDeque<u64>,
    /// A request for leases, and the log index that has to be sent before its grant.
    due_grant: Option<(u64, u64)>,
}

impl Session {
    /// Serves the session until the agent disconnects or sends an invalid message.
    pub async fn run(mut self, mut incoming: Streaming<pb::AgentMessage>) -> Result<(), Status> {
        let mut views = self.proposer.views();
        let mut applied_by_all = self.applied_indexes.applied_by_all();
        let mut last_hello = self.receive_required_hello(&mut incoming).await?;
        let mut sent_state = self.send_complete(&mut views).await?;
        // Commits are awaited in the background, so that they do not delay the processing of heartbeats.
        let mut pending_commits = JoinSet::new();
        let mut lease_reads = JoinSet::new();
        let connection_lost =
            wait_for_isolation(self.proposer.statuses(), self.proposer.raft().latency().clone());
        tokio::pin!(connection_lost);
        loop {
            tokio::select! {
                reason = &mut connection_lost => return Err(Status::unavailable(reason)),
                received = incoming.message(), if pending_commits.len() < PENDING_REPORTS_MAX => match received? {
                    Some(pb::AgentMessage { kind: Some(kind) }) => {
                        if let AgentKind::Applied(applied) = &kind {
                            sent_state.tracker.update(|progress| progress.applied(applied.log_index));
                        }
                        if let AgentKind::Heartbeat(pb::Heartbeat { report_digest: Some(digest) }) = &kind {
                            self.report_digests.insert(self.node, *digest);
                        }
                        // The agent repeats a request that is dropped.
                        if let AgentKind::LeaseRequest(request) = &kind && lease_reads.is_empty() {
                            lease_reads.spawn(read_for_lease(self.proposer.clone(), request.sequence));
                        }
                        tokio::select! {
                            result = self.handle_message(kind, &sent_state.view, &mut last_hello, &mut pending_commits) => result?,
                            // Without a leader there may be no room for its report.
                            reason = &mut connection_lost => return Err(Status::unavailable(reason)),
                        }
                    }
                    Some(pb::AgentMessage { kind: None }) => {}
                    None => return Ok(()),
                },
                changed = views.changed() => {
                    changed.map_err(|_| Status::unavailable("this manager is stopping"))?;
                    self.send_difference(&mut views, &mut sent_state).await?;
                }
                changed = self.managers.changed() => {
                    changed.map_err(|_| Status::unavailable("this manager is stopping"))?;
                    self.send_difference(&mut views, &mut sent_state).await?;
                }
                log_index = wait_for_index(&mut applied_by_all, sent_state.awaited_indexes.front().copied()) => {
                    sent_state.awaited_indexes.retain(|awaited_index| *awaited_index > log_index);
                    self.send(pb::manager_message::Kind::AppliedByAll(pb::AppliedByAll { log_index })).await?;
                }
                Some(read) = lease_reads.join_next() => {
                    sent_state.due_grant = read.ok().flatten();
                    self.send_difference(&mut views, &mut sent_state).await?;
                }
                Some(stored) = pending_commits.join_next() => {
                    if let Ok(Some(sequence)) = stored {
                        self.send(pb::manager_message::Kind::Stored(pb::StatusesStored { sequence })).await?;
                    }
                }
            }
        }
    }

    /// Waits for the hello in an encrypted cluster, where a node that cannot encrypt must not get assignments.
    async fn receive_required_hello(
        &self,
        incoming: &mut Streaming<pb::AgentMessage>,
    ) -> Result<Option<Hello>, Status> {
        if !hello::has_tunnels(&self.proposer.view()) {
            return Ok(None);
        }
        let Some(AgentKind::Hello(hello)) = incoming.message().await?.and_then(|first| first.kind) else {
            return Err(Status::invalid_argument("the session does not start with hello"));
        };
        let hello = Hello::parse(self.node, hello)?;
        hello.check_encryption(&self.proposer.view())?;
        self.report(hello.to_report(), hello.size_bytes).await?;
        Ok(Some(hello))
    }

    async fn send_complete(&mut self, views: &mut watch::Receiver<View>) -> Result<SentState, Status> {
        let view = views.borrow_and_update().clone();
        let managers = self.managers.borrow_and_update().clone();
        let items = assignment::complete(AssignmentInput { view: &view, managers: &managers }, self.node);
        let assignment = Assignment::complete(view.index(), &items);
        let (tracker, awaited_indexes) = (self.applied_indexes.track(self.node), VecDeque::new());
        // The first welcome message may come from an older view.
        self.update_welcome(&view).await?;
        let mut sent_state =
            SentState { view, managers, sequence: 0, tracker, awaited_indexes, due_grant: None };
        self.assign(&mut sent_state, &assignment).await?;
        sent_state.tracker.update(|progress| progress.all_sent(assignment.log_index));
        Ok(sent_state)
    }

    async fn send_difference(
        &mut self,
        views: &mut watch::Receiver<View>,
        sent_state: &mut SentState,
    ) -> Result<(), Status> {
        let view = views.borrow_and_update().clone();
        let managers = self.managers.borrow_and_update().clone();
        if view.node(self.node).is_none() {
            return Err(Status::permission_denied("this node was removed from the cluster"));
        }
        self.update_welcome(&view).await?;
        let before = AssignmentInput { view: &sent_state.view, managers: &sent_state.managers };
        let after = AssignmentInput { view: &view, managers: &managers };
        if let Some(assignment) = assignment::difference(before, after, self.node, sent_state.sequence + 1) {
            sent_state.sequence += 1;
            self.assign(sent_state, &assignment).await?;
        }
        sent_state.tracker.update(|progress| progress.all_sent(view.index()));
        sent_state.view = view;
        sent_state.managers = managers;
        if let Some((sequence, _)) =
            sent_state.due_grant.take_if(|(_, index)| *index <= sent_state.view.index())
        {
            self.send(pb::manager_message::Kind::LeaseGrant(pb::LeaseGrant { sequence })).await?;
        }
        Ok(())
    }

    /// Sends another welcome message if its content has changed.
    async fn update_welcome(&mut self, view: &View) -> Result<(), Status> {
        let welcome = welcome(self.node, view);
        if welcome == self.welcome {
            return Ok(());
        }
        self.welcome = welcome.clone();
        self.send(pb::manager_message::Kind::Welcome(welcome)).await
    }

    async fn handle_message(
        &self,
        kind: AgentKind,
        view: &View,
        last_hello: &mut Option<Hello>,
        pending_commits: &mut JoinSet<Option<u64>>,
    ) -> Result<(), Status> {
        last_hello.iter().try_for_each(|hello| hello.check_encryption(view))?;
        // Every message counts as a heartbeat.
        self.heartbeats.send(self.node);
        match kind {
            AgentKind::Hello(hello) => {
                let hello = last_hello.insert(Hello::parse(self.node, hello)?);
                self.report(hello.to_report(), hello.size_bytes).await
            }
            AgentKind::Heartbeat(_) => match last_hello.as_ref().filter(|hello| hello.needs_repeat(view)) {
                Some(hello) => self.report(hello.to_report(), hello.size_bytes).await,
                None => Ok(()),
            },
            AgentKind::Applied(_) | AgentKind::LeaseRequest(_) => Ok(()),
            AgentKind::Statuses(batch) => {
                let (stored, done) = oneshot::channel();
                let size = wire::size_of(&batch);
                let statuses = self.filter_own_tasks(parse_statuses(batch.reports)?);
                self.report(Report::Statuses { node: self.node, statuses, stored }, size).await?;
                pending_commits.spawn(async move { done.await.ok().map(|()| batch.sequence) });
                Ok(())
            }
        }
    }

    /// Returns the statuses of tasks that are assigned to the node. Statuses of other tasks must not compete with
    /// those from the tasks' own nodes.
    fn filter_own_tasks(&self, mut statuses: Vec<(TaskId, TaskStatus)>) -> Vec<(TaskId, TaskStatus)> {
        if mutant::is_active("foreign-status-queued") || mutant::is_active("foreign-status-stored") {
            return statuses;
        }
        let (view, count) = (self.proposer.view(), statuses.len());
        statuses.retain(|(task, _)| report_batcher::is_assigned_to(&view, *task, self.node));
        if statuses.len() < count {
            let refused = count - statuses.len();
            tracing::debug!(node = %self.node, refused, "ignored reports on tasks that are not assigned to the node");
        }
        statuses
    }

    async fn report(&self, report: Report, message_bytes: usize) -> Result<(), Status> {
        let result = self.reports.send(report, message_bytes).await;
        result.map_err(|report_batcher::Stopping| Status::unavailable("this manager is stopping"))
    }

    async fn assign(&self, sent_state: &mut SentState, assignment: &Assignment) -> Result<(), Status> {
        if assignment.affects_networks() {
            sent_state.tracker.update(|progress| progress.assignment_sent(assignment.log_index));
        }
        if assignment.has_stopping_tasks() {
            sent_state.awaited_indexes.push_back(assignment.log_index);
        }
        self.send(pb::manager_message::Kind::Assignment(assignment.into())).await
    }

    async fn send(&self, kind: pb::manager_message::Kind) -> Result<(), Status> {
        let message = pb::ManagerMessage { kind: Some(kind) };
        self.outbox.send(message).await.map_err(|_| Status::cancelled("the agent has left"))
    }
}

/// Returns the welcome message, which is sent at the start of a session and after each change of its content.
pub(crate) fn welcome(node: NodeId, view: &View) -> pb::Welcome {
    let cluster = view.cluster();
    let period = cluster.map_or(Duration::from_secs(1), |cluster| cluster.spec.heartbeat_period);
    let role = view.node(node).map_or("", |node| node.role.as_str());
    pb::Welcome {
        node_id: node.to_string(),
        heartbeat_period_ms: period.as_millis() as u64,
        role: role.into(),
        trusted_roots_pem: cluster.map(|cluster| cluster.trusted_roots_pem()).unwrap_or_default(),
    }
}

/// Returns the request with a log index that contains every order to stop from before it; `None` without a quorum.
async fn read_for_lease(proposer: Proposer, sequence: u64) -> Option<(u64, u64)> {
    Some((sequence, proposer.read_linearizable().await.ok()?.index()))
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

/// Returns the reason to end a session: this manager has stopped, or was without a leader for too long, so that
/// heartbeats do not reach a leader.
async fn wait_for_isolation(
    mut statuses: watch::Receiver<consensus::Status>,
    latency: Latency,
) -> &'static str {
    loop {
        let is_lost = |status: &consensus::Status| status.leader.is_none() || status.stopped.is_some();
        match statuses.wait_for(is_lost).await.map(|status| status.stopped.is_some()) {
            Ok(false) => {}
            Ok(true) | Err(_) => return "this manager has stopped",
        }
        let leader_or_stop = statuses.wait_for(|status| status.leader.is_some() || status.stopped.is_some());
        let limit = LEADERLESS_TIMEOUT + latency.to_managers() * Latency::STALL_ROUND_TRIPS;
        if tokio::time::timeout(limit, leader_or_stop).await.is_err() {
            return "this manager does not hear from a leader";
        }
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

#[cfg(test)]
mod tests {
    use consensus::{Member, MemberRole, Role};

    use super::*;

    fn status(is_led: bool) -> consensus::Status {
        let leader = Member {
            raft_id: 2,
            node_id: "m2".into(),
            address: "127.0.0.1:1".into(),
            role: MemberRole::Voter,
            is_reachable: true,
        };
        consensus::Status {
            raft_id: 1,
            role: Role::Follower,
            term: 1,
            leader: is_led.then_some(leader),
            applied: 1,
            members: [].into(),
            removed: [].into(),
            stopped: None,
        }
    }

    #[tokio::test]
    async fn election_ends_no_session_and_a_lost_cluster_does() {
        let (statuses, watched) = watch::channel(status(true));
        let connection_lost = wait_for_isolation(watched, Latency::default());
        tokio::pin!(connection_lost);
        let election = LEADERLESS_TIMEOUT / 2;

        statuses.send_replace(status(false));
        assert!(tokio::time::timeout(election, &mut connection_lost).await.is_err());
        statuses.send_replace(status(true));
        assert!(tokio::time::timeout(election * 3, &mut connection_lost).await.is_err());
        statuses.send_replace(status(false));

        assert_eq!(connection_lost.await, "this manager does not hear from a leader");
    }
}
