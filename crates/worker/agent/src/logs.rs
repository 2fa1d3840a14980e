//! Streams task logs to managers.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use model::{NodeId, TaskId, Timestamp};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tonic::transport::Channel;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::runtime::{LogOptions, Runtime};

/// The capacity of the queue of log lines. A slow reader delays the reading of the log file, not the container. A
/// line has at most 16 KiB.
const LINE_QUEUE_CAPACITY: usize = 64;
/// The maximum number of bytes that are sent but not acknowledged (flow-control window). They use memory of the
/// manager and capacity of the shared connection for each node that answers a slow reader.
const WINDOW_BYTES: u64 = 128 << 10;
/// The stream number of an error message, as in Docker's framing.
const STREAM_ERROR: u32 = 3;
/// The stream number of the last record. If it is missing, the manager considers the node lost.
const STREAM_DELIVERED: u32 = 4;

/// The log queries in progress.
#[derive(Default)]
pub(crate) struct LogStreams {
    streams: BTreeMap<String, AbortHandle>,
    tasks: JoinSet<()>,
}

impl LogStreams {
    /// Starts to answer a query with a separate call to the manager.
    pub fn answer(
        &mut self,
        query: pb::LogQuery,
        node: NodeId,
        runtime: Arc<dyn Runtime>,
        mut client: DispatcherClient<Channel>,
    ) {
        while self.tasks.try_join_next().is_some() {}
        self.streams.retain(|_, stream| !stream.is_finished());
        let id = query.id.clone();
        let handle = self.tasks.spawn(async move {
            let (sender, records) = mpsc::channel(LINE_QUEUE_CAPACITY);
            let (taken_sender, taken_bytes) = watch::channel(0);
            let read = read_tasks(query, node, runtime, sender);
            let send = async {
                let mut acknowledgements =
                    client.publish_logs(with_flow_control(records, taken_bytes)).await?.into_inner();
                while let Some(pb::LogAcknowledgement { bytes }) = acknowledgements.message().await? {
                    taken_sender.send_replace(bytes);
                }
                Ok::<_, tonic::Status>(())
            };
            tokio::pin!(send);
            let result = tokio::select! {
                // The manager closes the call when the reader is gone.
                sent = &mut send => sent,
                () = read => send.await,
            };
            if let Err(status) = result {
                tracing::debug!(%status, "the manager closed a log stream");
            }
        });
        if let Some(previous) = self.streams.insert(id, handle) {
            previous.abort();
        }
    }

    /// Cancels a query.
    pub fn cancel(&mut self, id: &str) {
        if let Some(handle) = self.streams.remove(id) {
            handle.abort();
        }
    }
}

/// Limits the records to the flow-control window.
fn with_flow_control(
    records: mpsc::Receiver<pb::LogRecord>,
    taken: watch::Receiver<u64>,
) -> impl Stream<Item = pb::LogRecord> {
    futures_util::stream::unfold((records, taken, 0), async |(mut records, mut taken, sent)| {
        let record = records.recv().await?;
        // An error means that the call has ended.
        taken.wait_for(|taken| sent - taken <= WINDOW_BYTES).await.ok()?;
        let sent = sent + record.line.len() as u64;
        Some((record, (records, taken, sent)))
    })
}

async fn read_tasks(
    query: pb::LogQuery,
    node: NodeId,
    runtime: Arc<dyn Runtime>,
    sender: mpsc::Sender<pb::LogRecord>,
) {
    // The first record identifies the query.
    let first = pb::LogRecord { query_id: query.id.clone(), node_id: node.to_string(), ..Default::default() };
    if sender.send(first).await.is_err() {
        return;
    }
    let mut readers = JoinSet::new();
    for task in query.task_ids.iter().filter_map(|task| task.parse::<TaskId>().ok()) {
        readers.spawn(read_task(query.clone(), task, node, runtime.clone(), sender.clone()));
    }
    while readers.join_next().await.is_some() {}
    let last = pb::LogRecord { query_id: query.id, stream: STREAM_DELIVERED, ..Default::default() };
    let _reader_gone = sender.send(last).await;
}

async fn read_task(
    query: pb::LogQuery,
    task: TaskId,
    node: NodeId,
    runtime: Arc<dyn Runtime>,
    sender: mpsc::Sender<pb::LogRecord>,
) {
    let record = |stream: u32, at: Timestamp, line: bytes::Bytes| pb::LogRecord {
        query_id: query.id.clone(),
        task_id: task.to_string(),
        node_id: node.to_string(),
        stream,
        at_ns: at.0,
        line,
    };
    let options = LogOptions {
        follow: query.follow,
        stdout: query.stdout,
        stderr: query.stderr,
        since: (query.since_ns != 0).then_some(Timestamp(query.since_ns)),
        until: (query.until_ns != 0).then_some(Timestamp(query.until_ns)),
        tail: usize::try_from(query.tail).ok(),
        text: query.text.clone(),
    };
    let mut stream = match runtime.logs(task, options).await {
        Ok(stream) => stream,
        Err(error) => {
            let text = format!("Error grabbing logs: {error}\n");
            let _reader_gone = sender.send(record(STREAM_ERROR, Timestamp(0), text.into())).await;
            return;
        }
    };
    while let Some(line) = stream.next().await {
        let record = match line {
            Ok(line) => record(line.stream.into(), line.at, line.line),
            Err(error) => {
                record(STREAM_ERROR, Timestamp(0), format!("Error grabbing logs: {error}\n").into())
            }
        };
        if sender.send(record).await.is_err() {
            return;
        }
    }
}
