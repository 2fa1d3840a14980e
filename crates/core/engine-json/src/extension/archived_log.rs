//! The logs that nodes keep of ended tasks.

use serde::{Deserialize, Serialize};

use crate::{Labels, Time};

/// The description of the log of an ended task. Its node also stores it beside the log.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ArchivedLog {
    /// The id of the task.
    pub task: String,
    /// The id of its service.
    pub service: String,
    pub slot: u32,
    pub ended_at: Time,
    /// Whether the task has failed, rather than completed, stopped on the request of managers, or ended with its host.
    pub failed: bool,
    pub tty: bool,
    /// The attributes that log options add to each line.
    pub attributes: Labels,
}

/// A selection of archived logs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ArchiveFilter {
    /// The ids of services; empty means all.
    pub services: Vec<String>,
    /// The beginning of the id of the task.
    pub task_prefix: String,
    /// Omits tasks that have ended earlier.
    pub since: Option<Time>,
}

impl ArchiveFilter {
    /// Returns `true` if the filter selects a log.
    pub fn matches(&self, log: &ArchivedLog) -> bool {
        // The last lines may be recorded a moment after the exit.
        self.since.is_none_or(|since| since.since(log.ended_at).as_secs() == 0)
            && log.task.starts_with(&self.task_prefix)
            && (self.services.is_empty() || self.services.contains(&log.service))
    }

    /// Returns `true` if a text is at least the short form of an id, so that nodes are worth asking for it.
    pub fn is_task_prefix(text: &str) -> bool {
        (12..=25).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'z'))
    }
}
