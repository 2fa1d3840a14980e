//! What a task inherits from the earlier tasks of its slot: the host name, and the node with the anonymous volumes.

use std::sync::Arc;

use crate::{NodeId, ServiceSpec, Task, TaskId, TaskState};

/// The state of a replica that passes from task to task, since ended tasks may be deleted at any time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Inheritance {
    /// Replaces the id of the task in the derivation of its host name. RabbitMQ and others name their data after that.
    pub hostname_id: Option<TaskId>,
    pub anonymous_volumes: Option<AnonymousLocation>,
}

/// The node that has the anonymous volumes of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AnonymousLocation {
    pub node: NodeId,
    /// Set if one of them is exclusive. The replica then waits for the node, and otherwise only prefers it.
    pub is_exclusive: bool,
}

/// A database that has started without an inherited host name has used that of its own task.
fn kept_hostname_id(task: &Task) -> Option<TaskId> {
    task.inherited().hostname_id.or(task.has_exclusive_mount().then_some(task.id))
}

fn anonymous_location(task: &Task) -> Option<AnonymousLocation> {
    // A task that has never run, as with a mistyped image, has not replaced the volumes of the one before it.
    let inherited = task.inherited().anonymous_volumes;
    if task.running_since.is_none() && inherited.is_some() {
        return inherited;
    }
    let Some(report) = task.status.mounts.as_deref().filter(|report| !report.anonymous.is_empty()) else {
        // A rollback from an image without the `VOLUME` has to find the database again.
        return inherited
            .filter(|it| it.is_exclusive)
            .map(|it| AnonymousLocation { is_exclusive: false, ..it });
    };
    Some(AnonymousLocation { node: task.node?, is_exclusive: report.exclusive_anonymous().next().is_some() })
}

impl Task {
    /// Lets a new task inherit from the earlier tasks of its slot, which are ordered from the newest.
    pub fn inherit(&mut self, spec: &ServiceSpec, earlier: &[Arc<Task>]) {
        // A running task knows more than a replacement that has failed beside it.
        let running = earlier.iter().find(|task| task.status.state == TaskState::Running);
        let predecessor = running.filter(|task| task.is_live()).or(earlier.first()).map(|task| &**task);
        let keeps_anonymous = self.protects_volumes && spec.may_lose_anonymous_data();
        let anonymous_volumes = predecessor.filter(|_| keeps_anonymous).and_then(anonymous_location);
        let is_bound = spec.binds_volumes() || anonymous_volumes.is_some_and(|it| it.is_exclusive);
        let hostname_id = (is_bound && !self.is_job).then(|| {
            // This one is the same after the service was removed and created again.
            let of_slot = TaskId::from_bits(crate::id::bits_of_name(&format!("{}.{}", spec.name, self.slot)));
            predecessor.and_then(kept_hostname_id).unwrap_or(of_slot)
        });
        let inheritance = Inheritance { hostname_id, anonymous_volumes };
        self.inheritance = (inheritance != Inheritance::default()).then(|| Arc::new(inheritance));
    }

    /// Returns the node on which the replica has a database in an anonymous volume.
    pub fn anonymous_database_node(&self) -> Option<NodeId> {
        anonymous_location(self).filter(|location| location.is_exclusive).map(|location| location.node)
    }

    /// Returns what the task has inherited, which is nothing for most tasks.
    pub fn inherited(&self) -> Inheritance {
        self.inheritance.as_deref().copied().unwrap_or_default()
    }

    /// Returns `true` if its node has reported that the task can write to an exclusive directory.
    pub fn has_exclusive_mount(&self) -> bool {
        self.status.mounts.as_ref().is_some_and(|report| !report.exclusive.is_empty())
    }
}
