//! Routing of log queries to the agents connected to this manager, and of log records back to the readers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use model::{NodeId, TaskId};
use tokio::sync::mpsc;
use tonic::Streaming;
use wire::pb;

use crate::log_collector::{LINE_QUEUE_CAPACITY, STREAM_DELIVERED, STREAM_LOST};

/// The maximum size of a line from a node; agents send at most 16 KiB.
const LINE_BYTES_MAX: usize = 256 << 10;
/// The number of forwarded bytes after which they are acknowledged to the node (flow control). It is a fraction of
/// the window that the node may send ahead.
const ACK_INTERVAL_BYTES: u64 = 32 << 10;

/// The log queries and agent sessions of this manager.
#[derive(Clone, Default)]
pub(crate) struct LogBroker {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The message queues of connected agents.
    /// Boxed, because even an empty queue has room for 32 messages.
    agents: BTreeMap<NodeId, mpsc::Sender<Box<pb::ManagerMessage>>>,
    queries: BTreeMap<String, Query>,
}

/// A query that some agents have not started to answer.
struct Query {
    records: mpsc::Sender<pb::LogRecord>,
    /// The nodes of these agents, with the requested tasks.
    unanswered: BTreeMap<NodeId, Vec<TaskId>>,
}

/// The permission of an agent to send the records of a query, and their receiver.
pub(crate) struct LogDelivery {
    node: NodeId,
    tasks: BTreeSet<String>,
    reader: mpsc::Sender<pb::LogRecord>,
}

/// The records of a query. Dropping this ends the query; the stream ends when every agent has sent its records.
pub(crate) struct LogSubscription {
    /// The nodes whose agents were asked.
    pub nodes: BTreeSet<NodeId>,
    pub records: mpsc::Receiver<pb::LogRecord>,
    broker: LogBroker,
    id: String,
}

impl LogBroker {
    /// Registers the session of an agent, with the queue for messages to it.
    pub fn add_session(&self, node: NodeId, outbox: mpsc::Sender<Box<pb::ManagerMessage>>) {
        let mut state = self.lock();
        if state.agents.insert(node, outbox).is_some() {
            // The previous session will not answer its queries any more.
            state.remove_unanswered(node, None);
        }
    }

    /// Removes the session with this message queue.
    pub fn remove_session(&self, node: NodeId, outbox: &mpsc::Sender<Box<pb::ManagerMessage>>) {
        let mut state = self.lock();
        if state.agents.get(&node).is_some_and(|current| current.same_channel(outbox)) {
            state.agents.remove(&node);
            state.remove_unanswered(node, None);
        }
    }

    /// Returns the message queue of an agent, if it is connected.
    pub fn outbox_of(&self, node: NodeId) -> Option<mpsc::Sender<Box<pb::ManagerMessage>>> {
        self.lock().agents.get(&node).cloned()
    }

    /// Sends a query for the logs of these tasks to the nodes that are connected.
    pub fn subscribe(&self, query: &pb::LogQuery, tasks: &BTreeMap<NodeId, Vec<TaskId>>) -> LogSubscription {
        let (sender, records) = mpsc::channel(LINE_QUEUE_CAPACITY);
        let mut state = self.lock();
        let mut unanswered = BTreeMap::new();
        for (node, tasks) in tasks {
            let Some(agent) = state.agents.get(node) else { continue };
            let task_ids = tasks.iter().map(TaskId::to_string).collect();
            let message = pb::manager_message::Kind::Logs(pb::LogQuery { task_ids, ..query.clone() });
            if agent.try_send(Box::new(pb::ManagerMessage { kind: Some(message) })).is_ok() {
                unanswered.insert(*node, tasks.clone());
            }
        }
        let nodes = unanswered.keys().copied().collect();
        if !unanswered.is_empty() {
            state.queries.insert(query.id.clone(), Query { records: sender, unanswered });
        }
        drop(state);
        LogSubscription { nodes, records, broker: self.clone(), id: query.id.clone() }
    }

    /// Returns the permission of a node to send the records of a query, or `None` if there is no such query.
    pub fn accept_delivery(&self, query: &str, node: NodeId) -> Option<LogDelivery> {
        let mut state = self.lock();
        let active_query = state.queries.get(query)?;
        let tasks = active_query.unanswered.get(&node)?.iter().map(TaskId::to_string).collect();
        let reader = active_query.records.clone();
        state.remove_unanswered(node, Some(query));
        Some(LogDelivery { node, tasks, reader })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }
}

/// Forwards the records of a node to their reader, and acknowledges them to the node. If the stream ends early or
/// contains an invalid record, the node is reported as lost.
pub(crate) async fn forward_records(
    delivery: LogDelivery,
    mut records: Streaming<pb::LogRecord>,
    acknowledgements: mpsc::Sender<pb::LogAcknowledgement>,
) {
    let LogDelivery { node, reader, .. } = &delivery;
    let (mut forwarded_bytes, mut acknowledged_bytes) = (0, 0);
    loop {
        let record = tokio::select! {
            record = records.message() => record.ok().flatten(),
            // An idle log stream must not stay open after its reader has left.
            () = reader.closed() => return,
        };
        let record = record.filter(|record| delivery.is_allowed(record));
        let record = record.unwrap_or_else(|| pb::LogRecord { stream: STREAM_LOST, ..Default::default() });
        let is_last = matches!(record.stream, STREAM_DELIVERED | STREAM_LOST);
        forwarded_bytes += record.line.len() as u64;
        let record = pb::LogRecord { node_id: node.to_string(), ..record };
        if reader.send(record).await.is_err() || is_last {
            return;
        }
        if forwarded_bytes - acknowledged_bytes >= ACK_INTERVAL_BYTES {
            acknowledged_bytes = forwarded_bytes;
            // If the node is gone, the next record reports it as lost.
            let _node_gone = acknowledgements.send(pb::LogAcknowledgement { bytes: forwarded_bytes }).await;
        }
    }
}

impl LogDelivery {
    /// Returns `true` if the record belongs to a requested task, or to none.
    fn is_allowed(&self, record: &pb::LogRecord) -> bool {
        let is_own = record.task_id.is_empty() || self.tasks.contains(&record.task_id);
        is_own && record.line.len() <= LINE_BYTES_MAX
    }
}

impl State {
    /// Removes a node from the queries that it has not answered. A query without such nodes is removed, so that its
    /// records end with the last delivery.
    fn remove_unanswered(&mut self, node: NodeId, query_id: Option<&str>) {
        self.queries.retain(|id, query| {
            if query_id.is_none_or(|query_id| query_id == id) {
                query.unanswered.remove(&node);
            }
            !query.unanswered.is_empty()
        });
    }
}

impl Drop for LogSubscription {
    fn drop(&mut self) {
        let mut state = self.broker.lock();
        state.queries.remove(&self.id);
        for agent in self.nodes.iter().filter_map(|node| state.agents.get(node)) {
            let end = pb::manager_message::Kind::LogsEnd(pb::LogsEnd { id: self.id.clone() });
            // If the queue is full, the query ends when the node's next record finds no reader.
            let _session_busy = agent.try_send(Box::new(pb::ManagerMessage { kind: Some(end) }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId::from_bits(1);
    const OTHER: NodeId = NodeId::from_bits(2);

    fn query() -> pb::LogQuery {
        pb::LogQuery { id: "q".into(), ..Default::default() }
    }

    fn tasks() -> BTreeMap<NodeId, Vec<TaskId>> {
        [(NODE, vec![TaskId::from_bits(5)]), (OTHER, vec![TaskId::from_bits(6)])].into()
    }

    #[tokio::test]
    async fn records_end_when_every_connected_agent_has_delivered() {
        let broker = LogBroker::default();
        let (outbox, mut inbox) = mpsc::channel(4);
        broker.add_session(NODE, outbox);

        let mut subscription = broker.subscribe(&query(), &tasks());
        let delivery = broker.accept_delivery("q", NODE).unwrap();
        delivery.reader.send(pb::LogRecord { stream: 1, ..Default::default() }).await.unwrap();
        drop(delivery);

        assert_eq!(subscription.nodes, [NODE].into());
        assert!(matches!(inbox.recv().await.unwrap().kind, Some(pb::manager_message::Kind::Logs(_))));
        assert_eq!(subscription.records.recv().await.map(|record| record.stream), Some(1));
        assert_eq!(subscription.records.recv().await, None);
    }

    #[tokio::test]
    async fn records_end_when_an_agent_is_lost_before_it_began() {
        let broker = LogBroker::default();
        let (outbox, _inbox) = mpsc::channel(4);
        broker.add_session(NODE, outbox.clone());
        let mut subscription = broker.subscribe(&query(), &tasks());

        broker.remove_session(NODE, &outbox);

        assert_eq!(subscription.records.recv().await, None);
    }

    #[tokio::test]
    async fn session_that_was_replaced_ends_no_query_of_the_next() {
        let broker = LogBroker::default();
        let (former, _former_inbox) = mpsc::channel(4);
        let (outbox, _inbox) = mpsc::channel(4);
        broker.add_session(NODE, former.clone());
        let mut unanswered = broker.subscribe(&pb::LogQuery { id: "p".into(), ..query() }, &tasks());
        broker.add_session(NODE, outbox);
        let _reading = broker.subscribe(&query(), &tasks());

        broker.remove_session(NODE, &former);

        assert_eq!(unanswered.records.recv().await, None, "queries of the previous session are not answered");
        assert!(broker.accept_delivery("q", NODE).is_some());
    }

    #[tokio::test]
    async fn query_without_a_connected_agent_has_no_records() {
        let mut subscription = LogBroker::default().subscribe(&query(), &tasks());

        assert!(subscription.nodes.is_empty());
        assert_eq!(subscription.records.recv().await, None);
    }

    #[tokio::test]
    async fn node_may_deliver_logs_only_for_the_requested_tasks() {
        let broker = LogBroker::default();
        let (outbox, _inbox) = mpsc::channel(4);
        broker.add_session(NODE, outbox);
        let _reading = broker.subscribe(&query(), &tasks());
        let delivery = broker.accept_delivery("q", NODE).unwrap();
        let record = |task: u128, length| pb::LogRecord {
            task_id: TaskId::from_bits(task).to_string(),
            line: vec![b'x'; length].into(),
            ..Default::default()
        };

        let allowed =
            [record(5, 100), record(6, 100), record(5, LINE_BYTES_MAX + 1), pb::LogRecord::default()]
                .map(|record| delivery.is_allowed(&record));

        assert_eq!(allowed, [true, false, false, true]);
    }
}
