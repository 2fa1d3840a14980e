//! Logs of tasks, for the Engine API.

use dispatcher::Dispatcher;
use docker_api::backend::{LogLine, LogsRequest, TaskLogs};
use engine_json as json;
use model::{TaskId, Timestamp};
use tokio::sync::mpsc;

use super::Daemon;

/// Capacity of the channel of log lines; a line has at most 16 KiB.
const LINE_CHANNEL_CAPACITY: usize = 64;

impl TaskLogs for Daemon {
    fn task_logs(&self, tasks: Vec<TaskId>, request: LogsRequest) -> mpsc::Receiver<LogLine> {
        let (lines, receiver) = mpsc::channel(LINE_CHANNEL_CAPACITY);
        if let Some(dispatcher) = self.member.dispatcher() {
            // Ends when the receiver is dropped, or when every node has delivered its lines.
            drop(tokio::spawn(forward_logs(dispatcher, tasks, request, lines)));
        }
        receiver
    }
}

async fn forward_logs(
    dispatcher: Dispatcher,
    tasks: Vec<TaskId>,
    request: LogsRequest,
    lines: mpsc::Sender<LogLine>,
) {
    let LogsRequest { follow, stdout, stderr, since, until, tail, text } = request;
    let options = dispatcher::LogOptions { follow, stdout, stderr, since, until, tail, text };
    let mut records = dispatcher.logs(tasks, options);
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
