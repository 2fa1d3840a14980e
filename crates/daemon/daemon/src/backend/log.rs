//! Logs of tasks, for the Engine API.

use async_trait::async_trait;
use dispatcher::Dispatcher;
use docker_api::backend::{LogLine, LogsRequest, TaskLogs};
use engine_json as json;
use engine_json::extension::{ArchiveFilter, ArchivedLog};
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use model::{TaskId, Timestamp};
use task_runtime::clock;
use tokio::sync::mpsc;

use super::Daemon;

/// Capacity of the channel of log lines; a line has at most 16 KiB.
const LINE_CHANNEL_CAPACITY: usize = 64;

#[async_trait]
impl TaskLogs for Daemon {
    fn task_logs(&self, tasks: Vec<TaskId>, request: LogsRequest) -> mpsc::Receiver<LogLine> {
        let (lines, receiver) = mpsc::channel(LINE_CHANNEL_CAPACITY);
        if let Some(dispatcher) = self.member.dispatcher() {
            // Ends when the receiver is dropped, or when every node has delivered its lines.
            drop(tokio::spawn(forward_logs(dispatcher, tasks, request, lines)));
        }
        receiver
    }

    async fn archive_log(&self, container: &str) {
        self.log_archive.add_container(container).await;
    }

    async fn archived_logs(&self, filter: ArchiveFilter) -> Vec<ArchivedLog> {
        self.log_archive.list(filter).await
    }

    async fn read_archived_log(
        &self,
        task: TaskId,
        request: LogsRequest,
    ) -> Option<BoxStream<'static, LogLine>> {
        let LogsRequest { follow: _, stdout, stderr, since, until, tail, text } = request;
        let (since, until) = (since.map(clock::system_time), until.map(clock::system_time));
        let tail = tail.and_then(|count| count.try_into().ok());
        let query = container::LogQuery { follow: false, tail, since, until, text, stdout, stderr };
        let lines = self.log_archive.read(task, query).await?.map(move |line| match line {
            Ok(container::LogLine { stream, at, line }) => {
                let channel = match stream {
                    container::LogStream::Stdout => json::Channel::Stdout,
                    container::LogStream::Stderr => json::Channel::Stderr,
                };
                LogLine { task: Some(task), channel, at: clock::timestamp(at), line: line.into() }
            }
            Err(error) => LogLine::message(Some(task), &format!("Error grabbing logs: {error}")),
        });
        Some(lines.boxed())
    }
}

async fn forward_logs(
    dispatcher: Dispatcher,
    tasks: Vec<TaskId>,
    request: LogsRequest,
    lines: mpsc::Sender<LogLine>,
) {
    let mut records = dispatcher.logs(tasks, request.into());
    loop {
        let record = tokio::select! {
            record = records.recv() => record,
            () = lines.closed() => return,
        };
        let Some(record) = record else { return };
        let channel = match record.stream {
            1 => json::Channel::Stdout,
            2 => json::Channel::Stderr,
            _ => json::Channel::SystemError,
        };
        let task = record.task_id.parse().ok();
        let line = LogLine { task, channel, at: Timestamp(record.at_ns), line: record.line };
        if lines.send(line).await.is_err() {
            return;
        }
    }
}
