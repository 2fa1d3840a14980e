//! Places a replica on the node that has files of it to which it is not bound: anonymous volumes or host directories.

use std::sync::Arc;

use model::{Availability, Node, NodeState, Task, TaskState, TaskTemplate};

use super::Pass;
use crate::group::TaskGroup;
use crate::request::competes_for_room;

/// The number of rejected tasks after which a replica leaves these files behind.
const REJECTIONS_MAX: u32 = 3;

impl<'a> Pass<'a> {
    /// Assigns these tasks to their preferred nodes or lets them wait, and returns those that go elsewhere.
    pub(super) fn assign_to_preferred_nodes(
        &mut self,
        group: &TaskGroup,
        spec: &Arc<TaskTemplate>,
        tasks: &[&'a Arc<Task>],
    ) -> Vec<&'a Arc<Task>> {
        let mut tasks = tasks.to_vec();
        if tasks.iter().any(|task| task.inherited().preferred_node.is_some()) {
            let group = TaskGroup::new(self.view, spec, group.volumes().to_vec(), self.now)
                .tolerating_disk_pressure();
            tasks.retain(|task| !self.assign_or_wait(&group, spec, task));
        }
        tasks
    }

    /// Returns `false` if the task prefers no node, or has to go to another one.
    fn assign_or_wait(&mut self, group: &TaskGroup, spec: &TaskTemplate, task: &Arc<Task>) -> bool {
        let Some(node) = task.inherited().preferred_node.and_then(|node| self.view.node(node)) else {
            return false;
        };
        // The tasks of global services and of moves have their nodes already.
        if task.node.is_some() || self.was_rejected(task, node) {
            return false;
        }
        if group.confirm(&mut self.node_set, &[node.id]).iter().all(Result::is_ok) {
            self.assign_to(group, spec, task, node.id);
            return true;
        }
        let waits = competes_for_room(spec) && self.is_predecessor_stopping(task, node);
        if waits {
            self.wait(
                &[task],
                &format!("waits for room on {}, which has the files of its predecessor", node.name()).into(),
            );
        }
        waits
    }

    /// Returns `true` if the node keeps failing to create the container. A crash of the program is no reason to leave.
    fn was_rejected(&self, task: &Task, node: &Node) -> bool {
        let of_slot = self.view.tasks_of_slot(task.service, task.slot);
        let mut attempts =
            of_slot.filter(|old| old.node == Some(node.id) && old.spec_version == task.spec_version);
        task.node_failures.iter().any(|failures| failures.node == node.id && failures.count >= REJECTIONS_MAX)
            && attempts.all(|old| old.status.state == TaskState::Rejected)
    }

    fn is_predecessor_stopping(&self, task: &Task, node: &Node) -> bool {
        let mut of_slot = self.view.tasks_of_slot(task.service, task.slot);
        node.status.state == NodeState::Ready
            && node.spec.availability == Availability::Active
            && of_slot.any(|old| old.node == Some(node.id) && old.is_stopping() && old.may_be_running())
    }
}
