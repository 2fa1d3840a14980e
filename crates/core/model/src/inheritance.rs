//! What a task inherits from the earlier tasks of its slot: the host name, and where they had files.

use crate::{NodeId, Task, TaskId};

/// The state of a replica that passes from task to task, since ended tasks may be deleted at any time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Inheritance {
    /// Replaces the id of the task in the derivation of its host name. RabbitMQ and others name their data after that.
    pub hostname_id: Option<TaskId>,
    /// The node that the task prefers, since it has files of the replica to which that is not bound.
    pub preferred_node: Option<NodeId>,
    /// The host directories in which the replica has last found files, on `node_with_files`.
    pub filled_directories: Vec<String>,
    pub node_with_files: Option<NodeId>,
}

static NO_INHERITANCE: Inheritance = Inheritance {
    hostname_id: None,
    preferred_node: None,
    filled_directories: Vec::new(),
    node_with_files: None,
};

impl TaskId {
    /// Returns an id for the host name of a replica. It is the same after the service was removed and created again.
    pub fn of_slot(service: &str, slot: u32) -> Self {
        let mut bits = crate::id::bits_of_name(&format!("{service}.{slot}"));
        Self::generate(|| {
            bits = bits.wrapping_add(1);
            bits
        })
    }
}

impl Task {
    /// Returns what the task has inherited, which is nothing for most tasks.
    pub fn inherited(&self) -> &Inheritance {
        self.inheritance.as_deref().unwrap_or(&NO_INHERITANCE)
    }

    /// Returns the host directories in which the node of the task must have files, since the replica had files there on
    /// another node. A binding overrides this.
    pub fn required_directories(&self) -> impl Iterator<Item = &str> {
        let inherited = self.inherited();
        let has_moved = self.node != inherited.node_with_files;
        let paths = inherited.filled_directories.iter().map(String::as_str);
        paths.filter(move |path| has_moved && self.volumes.iter().all(|volume| volume.name != *path))
    }

    /// Returns the id for the host name of the next task. A database that has inherited none has used its own.
    pub fn kept_hostname_id(&self) -> Option<TaskId> {
        self.inherited().hostname_id.or(self.has_exclusive_mount().then_some(self.id))
    }

    /// Returns `true` if its node has reported that the task can write to an exclusive directory.
    pub fn has_exclusive_mount(&self) -> bool {
        self.status.mounts.as_ref().is_some_and(|report| !report.exclusive.is_empty())
    }

    /// Returns `true` if its node has reported that the task can write to an anonymous volume.
    pub fn has_anonymous_volume(&self) -> bool {
        self.status.mounts.as_ref().is_some_and(|report| !report.anonymous.is_empty())
    }

    /// Returns the targets of those that it has written to.
    pub fn written_anonymous_targets(&self) -> &[String] {
        self.status.mounts.as_ref().map_or(&[], |report| &report.written)
    }

    /// Returns `true` if one of these volumes is exclusive.
    pub fn has_anonymous_database(&self) -> bool {
        let Some(report) = &self.status.mounts else { return false };
        report.anonymous.iter().any(|target| report.is_exclusive(target))
    }
}
