//! Collection of logs: merges the logs of tasks from all nodes. Followed logs resume after an agent or its manager
//! was restarted, without missing or repeated lines.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use consensus::Proposer;
use identity::Tls;
use model::{NodeId, NodeState, TaskId, Timestamp};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::assignment::ManagerAddresses;
use crate::log_cursor::LogCursor;

/// The capacity of each queue of log lines; a line has at most 16 KiB.
pub(crate) const LINE_QUEUE_CAPACITY: usize = 64;
/// The time within which managers have to name the nodes that they ask.
const NODE_DISCOVERY_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before a lost node is asked again; the restart of a daemon takes less.
const RECONNECT_BACKOFF: Duration = Duration::from_secs(1);

/// The stream number of a record that names a node which is being asked.
pub(crate) const STREAM_STARTED: u32 = 0;
/// The stream number of an error message for the user.
const STREAM_ERROR: u32 = 3;
/// The stream number of a node's last record, after all lines were sent.
pub(crate) const STREAM_DELIVERED: u32 = 4;
/// The stream number of the last record for a node that was lost before it had sent all lines.
pub(crate) const STREAM_LOST: u32 = 5;

/// The log query of one client.
pub(crate) struct LogCollector {
    pub client: LogClient,
    pub query: pb::LogQuery,
    pub started_at: Timestamp,
    /// The receiver of the lines; the query ends when it is dropped.
    pub lines: mpsc::Sender<pb::LogRecord>,
}

/// Sends queries to all managers, each of which asks the nodes connected to it.
#[derive(Clone)]
pub(crate) struct LogClient {
    pub proposer: Proposer,
    pub managers: watch::Receiver<ManagerAddresses>,
    pub tls: Tls,
}

/// An event of a log query.
enum QueryEvent {
    /// A node starts to answer.
    Started(NodeId),
    /// A log line, or an error of a task.
    Record(pb::LogRecord),
    /// A node has sent all lines.
    Delivered(NodeId),
    /// A node does not answer, or its stream was interrupted.
    Lost(NodeId),
    /// A lost node is down.
    Down(NodeId),
}

/// The state of the nodes and tasks of a query.
#[derive(Default)]
struct QueryState {
    cursors: BTreeMap<TaskId, LogCursor>,
    /// Nodes that answer, with the number of managers through which they do: a manager may not have noticed yet that
    /// a node has left.
    answering: BTreeMap<NodeId, usize>,
    /// Nodes that have sent all lines.
    delivered: BTreeSet<NodeId>,
    /// Nodes whose missing lines were reported to the reader.
    reported: BTreeSet<NodeId>,
}

impl LogCollector {
    /// Runs until all nodes have sent all lines, or the reader is gone.
    pub async fn run(self) {
        let (events, mut event_receiver) = mpsc::channel(LINE_QUEUE_CAPACITY);
        let mut state = QueryState::default();
        let mut queries = JoinSet::new();
        queries.spawn(self.client.clone().ask(self.tasks(), self.query.clone(), events.clone()));
        while !(queries.is_empty() && event_receiver.is_empty()) {
            tokio::select! {
                Some(event) = event_receiver.recv() => match event {
                    QueryEvent::Started(node) => {
                        *state.answering.entry(node).or_default() += 1;
                        state.reported.remove(&node);
                    }
                    QueryEvent::Record(record) => {
                        if is_new(&mut state.cursors, &record) && self.lines.send(record).await.is_err() {
                            return;
                        }
                    }
                    QueryEvent::Delivered(node) => drop(state.delivered.insert(node)),
                    QueryEvent::Down(node) => self.report_missing(node, &mut state).await,
                    QueryEvent::Lost(node) if !state.is_stream_lost(node) => {}
                    QueryEvent::Lost(node) => {
                        // The restart of a daemon is not reported to a follower, since its lines will arrive later.
                        if !self.query.follow || !state.answering.contains_key(&node) {
                            self.report_missing(node, &mut state).await;
                        }
                        if self.query.follow {
                            let query = self.remaining_query(node, &mut state);
                            queries.spawn(self.client.clone().retry(node, self.tasks(), query, events.clone()));
                        }
                    }
                },
                Some(_) = queries.join_next() => {}
                () = self.lines.closed() => return,
            }
        }
    }

    fn tasks(&self) -> Vec<TaskId> {
        self.query.task_ids.iter().filter_map(|task| task.parse().ok()).collect()
    }

    /// Returns the query for the lines of a node that were not received yet.
    fn remaining_query(&self, node: NodeId, state: &mut QueryState) -> pb::LogQuery {
        let mut query = self.query.clone();
        if state.answering.contains_key(&node) {
            let view = self.client.proposer.view();
            let tasks = self.tasks().into_iter().filter(|task| is_assigned_to(&view, *task, node));
            let from = tasks.map(|task| state.cursors.entry(task).or_default().resume(self.started_at));
            query.since_ns = from.min().unwrap_or(self.started_at).0;
            query.tail = -1;
        }
        query
    }

    /// Reports once that the lines of a node are missing.
    async fn report_missing(&self, node: NodeId, state: &mut QueryState) {
        if !state.reported.insert(node) {
            return;
        }
        let view = self.client.proposer.view();
        let description = view.node(node).and_then(|node| node.description.as_ref());
        let name = description.map_or_else(|| node.to_string(), |description| description.hostname.clone());
        let line = format!("incomplete log stream: node {name} is not connected to any manager\n").into();
        let task = self.tasks().into_iter().find(|task| is_assigned_to(&view, *task, node));
        let task_id = task.map(|task| task.to_string()).unwrap_or_default();
        let record = pb::LogRecord {
            task_id,
            node_id: node.to_string(),
            stream: STREAM_ERROR,
            line,
            ..Default::default()
        };
        // If the reader is gone, the main loop ends the query.
        let _reader_gone = self.lines.send(record).await;
    }
}

impl QueryState {
    /// Records that a manager lost a node, and returns `true` if lines are missing because of it.
    fn is_stream_lost(&mut self, node: NodeId) -> bool {
        let left = self.answering.get_mut(&node).map_or(0, |managers| {
            *managers = managers.saturating_sub(1);
            *managers
        });
        left == 0 && !self.delivered.contains(&node)
    }
}

/// Returns `true` if the record was not sent to the reader before. Errors have no position in the log.
fn is_new(cursors: &mut BTreeMap<TaskId, LogCursor>, record: &pb::LogRecord) -> bool {
    match record.task_id.parse() {
        Ok(task) if record.stream != STREAM_ERROR => {
            cursors.entry(task).or_default().advance(Timestamp(record.at_ns))
        }
        Ok(_) | Err(_) => true,
    }
}

impl LogClient {
    async fn ask(self, tasks: Vec<TaskId>, query: pb::LogQuery, events: mpsc::Sender<QueryEvent>) {
        let view = self.proposer.view();
        let mut unnamed_nodes: BTreeSet<NodeId> =
            tasks.iter().filter_map(|task| view.task(*task)?.node).collect();
        let task_ids = tasks.iter().map(TaskId::to_string).collect();
        let query = pb::LogQuery { id: identity::random_id(), task_ids, ..query };
        let addresses: Vec<String> = self.managers.borrow().values().cloned().collect();
        let (names, mut discovered_nodes) = mpsc::unbounded_channel();
        let mut reads = JoinSet::new();
        for address in addresses {
            reads.spawn(read_from_manager(
                address,
                self.tls.clone(),
                query.clone(),
                names.clone(),
                events.clone(),
            ));
        }
        drop(names);
        let discovery = async {
            while !unnamed_nodes.is_empty()
                && let Some(node) = discovered_nodes.recv().await
            {
                unnamed_nodes.remove(&node);
            }
        };
        // Nodes that were not named until now have no session on any reachable manager.
        let _timeout = self.tls.latency().timeout(NODE_DISCOVERY_TIMEOUT, discovery).await;
        for node in unnamed_nodes {
            let _reader_gone = events.send(QueryEvent::Lost(node)).await;
        }
        while reads.join_next().await.is_some() {}
    }

    /// Repeats the query for a lost node when it is ready again, unless its tasks have ended or stop.
    async fn retry(
        self,
        node: NodeId,
        tasks: Vec<TaskId>,
        query: pb::LogQuery,
        events: mpsc::Sender<QueryEvent>,
    ) {
        tokio::time::sleep(RECONNECT_BACKOFF).await;
        let mut views = self.proposer.views();
        let tasks = loop {
            let view = views.borrow_and_update().clone();
            let is_ready = view.node(node).is_some_and(|node| node.status.state == NodeState::Ready);
            if !is_ready && events.send(QueryEvent::Down(node)).await.is_err() {
                return;
            }
            let is_still_running = |task: &TaskId| {
                let task = view.task(*task).filter(|task| task.node == Some(node));
                task.is_some_and(|task| !task.status.state.is_terminal() && !task.desired_state.is_stop())
            };
            let tasks: Vec<TaskId> = tasks.iter().copied().filter(is_still_running).collect();
            if tasks.is_empty() {
                return;
            }
            if is_ready {
                break tasks;
            }
            if views.changed().await.is_err() {
                return;
            }
        };
        self.ask(tasks, query, events).await;
    }
}

/// Reads the log streams of all agents connected to one manager.
async fn read_from_manager(
    address: String,
    tls: Tls,
    query: pb::LogQuery,
    names: mpsc::UnboundedSender<NodeId>,
    events: mpsc::Sender<QueryEvent>,
) {
    let mut client = DispatcherClient::new(identity::small_window_channel(&address, &tls));
    let mut records = match client.logs(query).await {
        Ok(records) => records.into_inner(),
        Err(status) => {
            tracing::debug!(manager = %address, %status, "could not read logs through a manager");
            return;
        }
    };
    let (mut answering_nodes, mut started_nodes) = (BTreeSet::new(), Vec::new());
    while let Ok(Some(record)) = records.message().await {
        let event = match (record.stream, record.node_id.parse()) {
            (STREAM_STARTED, Ok(node)) => {
                answering_nodes.insert(node);
                started_nodes.push(node);
                // Sent immediately, independent of slow readers of the log. Late names are not needed.
                let _receiver_gone = names.send(node);
                continue;
            }
            (STREAM_DELIVERED, Ok(node)) => {
                answering_nodes.remove(&node);
                QueryEvent::Delivered(node)
            }
            (STREAM_LOST, Ok(node)) => {
                answering_nodes.remove(&node);
                QueryEvent::Lost(node)
            }
            (STREAM_STARTED | STREAM_DELIVERED | STREAM_LOST, Err(_)) => continue,
            (_, _) => QueryEvent::Record(record),
        };
        let due = started_nodes.drain(..).map(QueryEvent::Started).chain([event]);
        for event in due {
            if events.send(event).await.is_err() {
                return;
            }
        }
    }
    for event in started_nodes
        .into_iter()
        .map(QueryEvent::Started)
        .chain(answering_nodes.into_iter().map(QueryEvent::Lost))
    {
        let _reader_gone = events.send(event).await;
    }
}

fn is_assigned_to(view: &store::View, task: TaskId, node: NodeId) -> bool {
    view.task(task).is_some_and(|task| task.node == Some(node))
}
