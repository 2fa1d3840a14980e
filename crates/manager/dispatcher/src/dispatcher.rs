//! The gRPC service and its background loops.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, Instant};

use bytes::Bytes;
use consensus::Proposer;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use identity::{GrpcStream, Tls};
use model::{NodeId, NodeState, TaskId, Timestamp};
use store::View;
use timing::SessionTiming;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;
use wire::pb::dispatcher_server::{self, DispatcherServer};
use wire::pb::manager_message::Kind as MessageKind;

use crate::applied_index::AppliedIndexes;
use crate::assignment::ManagerAddresses;
use crate::caller;
use crate::encoded_response::{EncodedBody, EncodedMessage, EncodedResponses};
use crate::fan_out::{FanOut, FanOutHandle};
use crate::heartbeat_waits::HeartbeatWaits;
use crate::heartbeats::{self, HeartbeatSender};
use crate::hello::Hello;
use crate::isolation;
use crate::liveness::SilentNodes;
use crate::liveness_monitor::LivenessMonitor;
use crate::log_broker::{self, LogBroker};
use crate::log_collector::{LINE_QUEUE_CAPACITY, LogClient, LogCollector, STREAM_STARTED};
use crate::overload::Manager;
use crate::overload_monitor::OverloadMonitor;
use crate::planned_restart;
use crate::report_batcher::{ReportBatcher, ReportSender};
use crate::report_digests::ReportDigests;
use crate::revocation::Revocation;
use crate::session::{self, Session};
use crate::stream_broker::{self, ConnectError, MESSAGE_QUEUE_CAPACITY, NodeStream, StreamBroker};

/// The maximum number of queued requests to an agent, such as for logs.
const REQUEST_QUEUE_CAPACITY: usize = 256;
/// The same for other messages. Further assignments wait where a complete set can replace them.
const OUTBOX_CAPACITY: usize = 4;
/// The maximum size of a message from an agent: a batch of 100,000 statuses of about 150 bytes.
const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// Selects lines of task logs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogOptions {
    /// Waits for new lines at the end.
    pub follow: bool,
    pub stdout: bool,
    pub stderr: bool,
    /// The earliest time; absent means from the start.
    pub since: Option<Timestamp>,
    /// The latest time; absent means no limit.
    pub until: Option<Timestamp>,
    /// The number of last lines per task; absent means all.
    pub tail: Option<u64>,
    /// Only lines with this text, ignoring case; empty means all.
    pub text: String,
}

/// The gRPC service for the sessions of agents.
#[derive(Clone)]
pub struct Dispatcher {
    proposer: Proposer,
    tls: Tls,
    clock: fn() -> Timestamp,
    managers: watch::Receiver<ManagerAddresses>,
    fan_out: FanOutHandle,
    isolation: watch::Receiver<Option<&'static str>>,
    reports: ReportSender,
    heartbeats: HeartbeatSender,
    report_digests: ReportDigests,
    overload: OverloadMonitor,
    excused_nodes: watch::Receiver<BTreeMap<NodeId, Vec<NodeId>>>,
    silent_nodes: watch::Receiver<Option<SilentNodes>>,
    waits: watch::Receiver<HeartbeatWaits>,
    applied_indexes: AppliedIndexes,
    logs: LogBroker,
    connections: StreamBroker<pb::ConnectionData>,
}

thread_safe::declare!(Dispatcher {
    proposer,
    tls,
    clock,
    managers,
    fan_out,
    isolation,
    reports,
    heartbeats,
    report_digests,
    overload,
    excused_nodes,
    silent_nodes,
    waits,
    applied_indexes,
    logs,
    connections
});

impl Dispatcher {
    /// Creates a dispatcher, and the background loops that must run beside its service.
    pub fn new(
        clock: fn() -> Timestamp,
        proposer: Proposer,
        tls: Tls,
        managers: watch::Receiver<ManagerAddresses>,
    ) -> (Self, impl Future<Output = ()> + Send) {
        let (reports, report_batcher) = ReportBatcher::new(proposer.clone());
        let (heartbeats, received) = heartbeats::channel();
        let (silent_sender, silent_nodes) = watch::channel(None);
        let report_digests = ReportDigests::default();
        let overload = OverloadMonitor::default();
        let (excused_sender, excused_nodes) = watch::channel(BTreeMap::new());
        let (waits_sender, waits) = watch::channel(HeartbeatWaits::default());
        let liveness_monitor = LivenessMonitor {
            proposer: proposer.clone(),
            tls: tls.clone(),
            clock,
            heartbeats: received,
            report_digests: report_digests.clone(),
            overload: overload.clone(),
            overload_logged_at: BTreeMap::new(),
            excused_nodes: excused_sender,
            silent_nodes: silent_sender,
            waits: waits_sender,
            waits_updated_at: Instant::now(),
        };
        let revocation = Revocation::new(proposer.clone(), tls.clone());
        let applied_indexes = AppliedIndexes::default();
        let applied_indexes_loop =
            applied_indexes.clone().run(proposer.clone(), tls.clone(), managers.clone());
        let (fan_out, fan_out_loop) = FanOut::new(applied_indexes.clone());
        let (isolation_sender, isolation) = watch::channel(None);
        let loops = [
            report_batcher.run().boxed(),
            liveness_monitor.run().boxed(),
            applied_indexes_loop.boxed(),
            revocation.run().boxed(),
            fan_out_loop.run(proposer.views(), managers.clone()).boxed(),
            isolation::run(proposer.statuses(), proposer.raft().latency().clone(), isolation_sender).boxed(),
        ];
        // Separate tasks, so that a long round of assignments does not delay heartbeats.
        let loops = async move { drop(JoinSet::from_iter(loops).join_all().await) };
        (
            Self {
                proposer,
                tls,
                clock,
                managers,
                fan_out,
                isolation,
                reports,
                heartbeats,
                report_digests,
                overload,
                excused_nodes,
                silent_nodes,
                waits,
                applied_indexes,
                logs: LogBroker::default(),
                connections: StreamBroker::default(),
            },
            loops,
        )
    }

    /// Spawns the loops that measure and report overloads of the current runtime. They never end.
    pub fn monitor_overload(&self, tasks: &mut JoinSet<()>, raft_runtime: &Handle) {
        tasks.spawn(self.overload.clone().probe());
        tasks.spawn_on(self.overload.clone().report(self.proposer.clone(), self.tls.clone()), raft_runtime);
    }

    /// Returns the gRPC service.
    pub fn service(&self) -> EncodedResponses<DispatcherServer<Self>> {
        EncodedResponses(DispatcherServer::new(self.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// Returns a watch on the log index up to which all live nodes have applied changes of networks and published ports.
    pub fn applied_by_all_nodes(&self) -> watch::Receiver<u64> {
        self.applied_indexes.applied_by_all()
    }

    /// Returns the function for [`store::Env::silent_since`]. A new leader has not heard from any node.
    pub fn silence_lookup(&self) -> impl Fn(NodeId) -> Option<Timestamp> + use<> {
        let nodes = self.silent_nodes.clone();
        move |node| nodes.borrow().as_ref().map_or(Some(Timestamp(0)), |nodes| nodes.get(&node).copied())
    }

    /// Returns the overloaded managers, each with the silent nodes that stay ready because of it. Only the leader calls it.
    pub fn excused_nodes(&self) -> BTreeMap<NodeId, Vec<NodeId>> {
        self.excused_nodes.borrow().clone()
    }

    /// Returns the digests of reports that have arrived since the last call. Only the leader calls it.
    pub fn take_report_digests(&self) -> BTreeMap<NodeId, u64> {
        self.report_digests.take()
    }

    /// Streams the logs of tasks from their nodes. The stream number is 1 for standard output, 2 for standard error,
    /// and 3 for an error of a task or an unreachable node. The query ends when the receiver is dropped.
    pub fn logs(&self, tasks: Vec<TaskId>, options: LogOptions) -> mpsc::Receiver<pb::LogRecord> {
        let (lines, receiver) = mpsc::channel(LINE_QUEUE_CAPACITY);
        let query = pb::LogQuery {
            id: String::new(),
            task_ids: tasks.iter().map(TaskId::to_string).collect(),
            follow: options.follow,
            stdout: options.stdout,
            stderr: options.stderr,
            since_ns: options.since.map_or(0, |since| since.0),
            tail: options.tail.map_or(-1, |tail| i64::try_from(tail).unwrap_or(i64::MAX)),
            until_ns: options.until.map_or(0, |until| until.0),
            text: options.text,
        };
        let (proposer, managers, tls) = (self.proposer.clone(), self.managers.clone(), self.tls.clone());
        let collector = LogCollector {
            client: LogClient { proposer, managers, tls },
            query,
            started_at: (self.clock)(),
            lines,
        };
        // Ends with its receiver.
        drop(tokio::spawn(collector.run()));
        receiver
    }

    /// Returns the state of the cluster on this manager, now and after each change.
    pub fn views(&self) -> watch::Receiver<View> {
        self.proposer.views()
    }

    /// Returns the round-trip times from this manager.
    pub fn latency(&self) -> &identity::Latency {
        self.tls.latency()
    }

    /// Connects to the Engine API of a node. The crate `node-client` sends requests over such connections.
    pub async fn connect_node(&self, node: NodeId) -> Result<GrpcStream, ConnectError> {
        let request = pb::ConnectionRequest { id: identity::random_id(), node_id: node.to_string() };
        let NodeStream { incoming, outgoing } = match self.logs.outbox_of(node) {
            Some(agent) => {
                let id = request.id.clone();
                let opened =
                    self.connections.request_stream(node, &agent, &id, MessageKind::Connection(request));
                opened.await.map_err(ConnectError::Call)?
            }
            None => {
                let managers = self.managers.borrow().values().cloned().collect();
                let open = |client| connect_through(client, request.clone());
                stream_broker::open_through_managers(managers, &self.tls, open).await?
            }
        };
        Ok(GrpcStream::new(incoming, outgoing))
    }
}

/// Asks a manager for a connection to a node that has its session there.
async fn connect_through(
    mut client: DispatcherClient<Channel>,
    request: pb::ConnectionRequest,
) -> Result<NodeStream<pb::ConnectionData>, Status> {
    let (outgoing, messages) = mpsc::channel(MESSAGE_QUEUE_CAPACITY);
    let first = pb::ConnectionData { request: Some(request), data: Bytes::new() };
    outgoing.try_send(first).map_err(|_| Status::internal("a new queue has room for its first message"))?;
    let incoming = client.connect_node(ReceiverStream::new(messages)).await?.into_inner();
    Ok(NodeStream { incoming, outgoing })
}

async fn read_connection_request(
    incoming: &mut Streaming<pb::ConnectionData>,
) -> Result<pb::ConnectionRequest, Status> {
    let request = incoming.message().await?.and_then(|first| first.request);
    request.ok_or_else(|| Status::invalid_argument("the call does not begin with a request"))
}

fn tasks_by_node(proposer: &Proposer, query: &pb::LogQuery) -> BTreeMap<NodeId, Vec<TaskId>> {
    let view = proposer.view();
    let mut tasks: BTreeMap<NodeId, Vec<TaskId>> = BTreeMap::new();
    for id in query.task_ids.iter().filter_map(|id| id.parse().ok()) {
        if let Some(node) = view.task(id).and_then(|task| task.node) {
            tasks.entry(node).or_default().push(id);
        }
    }
    tasks
}

/// Returns the messages of a session and the requests to its agent, until the session ends.
fn merge(
    mut of_session: mpsc::Receiver<EncodedMessage>,
    mut requests: mpsc::Receiver<Box<pb::ManagerMessage>>,
) -> impl Stream<Item = EncodedMessage> {
    stream::poll_fn(move |context| match requests.poll_recv(context) {
        Poll::Ready(Some(request)) => Poll::Ready(Some(vec![wire::framing::frame(request.as_ref())])),
        Poll::Ready(None) | Poll::Pending => of_session.poll_recv(context),
    })
}

type Responses<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl dispatcher_server::Dispatcher for Dispatcher {
    type SessionStream = stream::Empty<Result<pb::ManagerMessage, Status>>;
    type WatchSettledStream = Responses<pb::AppliedByNodes>;
    type LogsStream = Responses<pb::LogRecord>;
    type PublishLogsStream = Responses<pb::LogAcknowledgement>;
    type ConnectNodeStream = Responses<pb::ConnectionData>;
    type AcceptConnectionStream = Responses<pb::ConnectionData>;

    async fn session(
        &self,
        request: Request<Streaming<pb::AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let node = caller::calling_node(&request)?;
        let view = caller::linearizable_view(&self.proposer).await?;
        if view.node(node).is_none() {
            return Err(Status::permission_denied(format!("node {node} is not part of this cluster")));
        }
        // Before the welcome, so that the agent backs off and shows the reason.
        let mut incoming = request.into_inner();
        let hello = Hello::receive(node, &mut incoming).await?;
        hello.check(&view)?;
        if let Some(deadline) = view.node(node).and_then(|node| node.status.restart_deadline) {
            // Ends with the timeout of its proposal.
            drop(tokio::spawn(planned_restart::end(self.proposer.clone(), node, deadline)));
        }
        let (outbox, outgoing) = mpsc::channel(OUTBOX_CAPACITY);
        let (request_sender, requests) = mpsc::channel(REQUEST_QUEUE_CAPACITY);
        let (welcome, log_index) = (session::welcome(node, &view), view.index());
        let first = session::encode(MessageKind::Welcome(welcome.clone()));
        let session = Session {
            id: self.applied_indexes.update(|progress| progress.open(node)),
            proposer: self.proposer.clone(),
            views: self.proposer.views(),
            fan_out: self.fan_out.clone(),
            isolation: self.isolation.clone(),
            reports: self.reports.clone(),
            heartbeats: self.heartbeats.clone(),
            report_digests: self.report_digests.clone(),
            applied_indexes: self.applied_indexes.clone(),
            outbox,
        };
        self.logs.add_session(node, request_sender.clone());
        let logs = self.logs.clone();
        // Ends with the incoming stream, which the server drops when the connection closes.
        let ended = tokio::spawn(async move {
            let ended = session.run(&mut incoming, hello, welcome, log_index).await;
            logs.remove_session(node, &request_sender);
            ended.inspect_err(|status| tracing::debug!(%node, %status, "session ended"))
        });
        let status = ended.map(|ended| match ended {
            Ok(result) => result.err().unwrap_or_else(|| Status::ok("")),
            Err(error) => Status::internal(error.to_string()),
        });
        let messages = stream::iter([first]).chain(merge(outgoing, requests));
        let mut response = Response::new(stream::empty());
        response.extensions_mut().insert(EncodedBody::new(messages, status));
        Ok(response)
    }

    async fn announce_restart(
        &self,
        request: Request<pb::AnnounceRestartRequest>,
    ) -> Result<Response<pb::AnnounceRestartResponse>, Status> {
        let node = caller::calling_node(&request)?;
        let timing = SessionTiming::new(self.proposer.view().node_count(), self.latency().to_any_node());
        let deadline = self.proposer.now().plus(timing.restart_timeout());
        planned_restart::begin(&self.proposer, node, deadline).await?;
        Ok(Response::new(pb::AnnounceRestartResponse {}))
    }

    async fn relay(&self, request: Request<pb::RelayRequest>) -> Result<Response<pb::RelayResponse>, Status> {
        caller::check_manager(&self.proposer, identity::require_manager(&request)?).await?;
        if !self.proposer.status().is_leader() {
            return Err(Status::failed_precondition("this manager is not the leader"));
        }
        let view = self.proposer.view();
        let follower = Manager::Follower(caller::calling_node(&request)?);
        let pb::RelayRequest { live, reports, round_trips, overloaded_for_ms } = request.into_inner();
        self.overload.record(follower, Duration::from_millis(overloaded_for_ms.into()));
        for pb::NodeRoundTrip { node_id, round_trip_ms } in round_trips {
            if node_id.parse().is_ok_and(|id| view.node(id).is_some()) {
                // Elections depend only on the distances that this manager measures itself.
                self.latency().record(
                    &node_id,
                    identity::Role::Worker,
                    Duration::from_millis(round_trip_ms.into()),
                );
            }
        }
        for pb::ReportDigest { node_id, digest } in reports {
            if let Some(node) = node_id.parse().ok().and_then(|id| view.node(id)) {
                self.report_digests.insert(node.id, digest);
            }
        }
        for node in live.iter().filter_map(|id| view.node(id.parse().ok()?)) {
            self.heartbeats.send(node.id, node.status.state == NodeState::Ready);
        }
        let round_trip_max_ms = self.latency().to_any_node().as_millis() as u32;
        // An overload is reported from the thread of Raft, which does not use the response.
        let waits = (overloaded_for_ms == 0).then(|| pb::HeartbeatWaits::from(&*self.waits.borrow()));
        Ok(Response::new(pb::RelayResponse { round_trip_max_ms, waits }))
    }

    async fn watch_settled(
        &self,
        request: Request<pb::WatchAppliedRequest>,
    ) -> Result<Response<Self::WatchSettledStream>, Status> {
        caller::check_manager(&self.proposer, identity::require_manager(&request)?).await?;
        Ok(Response::new(Box::pin(self.applied_indexes.messages())))
    }

    async fn logs(&self, request: Request<pb::LogQuery>) -> Result<Response<Self::LogsStream>, Status> {
        caller::check_manager(&self.proposer, identity::require_manager(&request)?).await?;
        let query = request.into_inner();
        let mut subscription = self.logs.subscribe(&query, &tasks_by_node(&self.proposer, &query));
        let (lines, receiver) = mpsc::channel(LINE_QUEUE_CAPACITY);
        // Ends with its reader, since sending to a dropped receiver fails.
        drop(tokio::spawn(async move {
            for node in subscription.nodes.clone() {
                let named =
                    pb::LogRecord { node_id: node.to_string(), stream: STREAM_STARTED, ..Default::default() };
                if lines.send(Ok(named)).await.is_err() {
                    return;
                }
            }
            loop {
                tokio::select! {
                    record = subscription.records.recv() => {
                        let Some(record) = record else { return };
                        if lines.send(Ok(record)).await.is_err() {
                            return;
                        }
                    }
                    () = lines.closed() => return,
                }
            }
        }));
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }

    async fn publish_logs(
        &self,
        request: Request<Streaming<pb::LogRecord>>,
    ) -> Result<Response<Self::PublishLogsStream>, Status> {
        let node = caller::calling_node(&request)?;
        let mut records = request.into_inner();
        let opening = records.message().await?.unwrap_or_default();
        let Some(delivery) = self.logs.accept_delivery(&opening.query_id, node) else {
            return Err(Status::not_found("nobody reads these logs"));
        };
        let (acknowledgements, responses) = mpsc::channel(1);
        // Ends with either side.
        drop(tokio::spawn(log_broker::forward_records(delivery, records, acknowledgements)));
        Ok(Response::new(Box::pin(ReceiverStream::new(responses).map(Ok))))
    }

    async fn connect_node(
        &self,
        request: Request<Streaming<pb::ConnectionData>>,
    ) -> Result<Response<Self::ConnectNodeStream>, Status> {
        caller::check_manager(&self.proposer, identity::require_manager(&request)?).await?;
        let mut incoming = request.into_inner();
        let request = read_connection_request(&mut incoming).await?;
        let node: NodeId =
            request.node_id.parse().map_err(|_| Status::invalid_argument("the request names no node"))?;
        let agent = self.logs.outbox_of(node);
        let agent = agent.ok_or_else(|| Status::not_found("the node is not connected to this manager"))?;
        let id = request.id.clone();
        let opened = self.connections.request_stream(node, &agent, &id, MessageKind::Connection(request));
        let NodeStream { incoming: from_agent, outgoing: to_agent } = opened.await?;
        // Ends with either side.
        drop(tokio::spawn(stream_broker::forward(incoming, to_agent)));
        Ok(Response::new(Box::pin(from_agent)))
    }

    async fn accept_connection(
        &self,
        request: Request<Streaming<pb::ConnectionData>>,
    ) -> Result<Response<Self::AcceptConnectionStream>, Status> {
        let node = caller::calling_node(&request)?;
        let mut incoming = request.into_inner();
        let request = read_connection_request(&mut incoming).await?;
        let outgoing = self.connections.accept_stream(node, &request.id, incoming)?;
        Ok(Response::new(Box::pin(outgoing.map(Ok))))
    }
}
