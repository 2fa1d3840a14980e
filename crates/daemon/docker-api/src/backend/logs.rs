//! Logs of tasks.

use bytes::Bytes;
use engine_json as json;
use model::{TaskId, Timestamp};
use tokio::sync::mpsc;

/// Operations on the logs of tasks.
pub trait TaskLogs: Send + Sync + 'static {
    /// Streams the logs of tasks from all nodes. Ends when the receiver is dropped.
    fn task_logs(&self, tasks: Vec<TaskId>, request: LogsRequest) -> mpsc::Receiver<LogLine>;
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
