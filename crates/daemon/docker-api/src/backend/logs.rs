//! Logs of tasks.

use async_trait::async_trait;
use bytes::Bytes;
use engine_json as json;
use engine_json::extension::{ArchiveFilter, ArchivedLog};
use futures_util::stream::BoxStream;
use model::{TaskId, Timestamp};
use tokio::sync::mpsc;

/// Operations on the logs of tasks.
#[async_trait]
pub trait TaskLogs: Send + Sync + 'static {
    /// Streams the logs of tasks from all nodes. Ends when the receiver is dropped.
    fn task_logs(&self, tasks: Vec<TaskId>, request: LogsRequest) -> mpsc::Receiver<LogLine>;

    /// Keeps the log of the container with this full id, if it is that of a task and has exited.
    async fn archive_log(&self, container: &str);

    /// Lists the logs of ended tasks on this node.
    async fn archived_logs(&self, filter: ArchiveFilter) -> Vec<ArchivedLog>;

    /// Reads one of these logs; returns `None` if this node does not have it.
    async fn read_archived_log(
        &self,
        task: TaskId,
        request: LogsRequest,
    ) -> Option<BoxStream<'static, LogLine>>;
}

/// The selection of log lines.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogsRequest {
    /// Continues with new lines.
    pub follow: bool,
    /// Includes standard output.
    pub stdout: bool,
    /// Includes standard error.
    pub stderr: bool,
    /// The earliest time.
    pub since: Option<Timestamp>,
    /// The latest time.
    pub until: Option<Timestamp>,
    /// Only the last lines of each task.
    pub tail: Option<u64>,
    /// Only lines with this text, ignoring case; empty means all.
    pub text: String,
}

impl From<LogsRequest> for dispatcher::LogOptions {
    fn from(LogsRequest { follow, stdout, stderr, since, until, tail, text }: LogsRequest) -> Self {
        Self { follow, stdout, stderr, since, until, tail, text }
    }
}

/// A line of a task's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// The task; `None` for messages about the logs themselves.
    pub task: Option<TaskId>,
    pub channel: json::Channel,
    pub at: Timestamp,
    /// The line, including its line break.
    pub line: Bytes,
}

impl LogLine {
    /// Creates a message about the logs themselves.
    pub fn message(task: Option<TaskId>, text: &str) -> Self {
        Self { task, channel: json::Channel::SystemError, at: Timestamp(0), line: format!("{text}\n").into() }
    }
}
