//! Returns restarted tasks to service on their own node, which needs no manager.

use std::collections::BTreeSet;

use model::{Task, TaskId};
use wire::assignment::{AssignmentItem, AssignmentItems, ItemKey};

use crate::journal::AgentState;
use crate::task_assignment::assigned_task;

/// The tasks that are ready again, while their assignments still withdraw them for a restart.
#[derive(Debug, Default)]
pub(crate) struct RestartedTasks {
    ready: BTreeSet<TaskId>,
    is_changed: bool,
}

impl RestartedTasks {
    /// Follows a change of the assignment or the status of a task.
    pub fn update(&mut self, id: TaskId, state: &AgentState) {
        let withdrawn = assigned_task(&state.items, id).filter(|task| task.is_live() && task.is_restarting());
        let is_ready = withdrawn
            .zip(state.statuses.get(&id))
            .is_some_and(|(task, status)| Task { status: status.clone(), ..Task::clone(task) }.is_ready());
        self.is_changed |= if is_ready { self.ready.insert(id) } else { self.ready.remove(&id) };
    }

    /// Returns `true` if the tasks have changed since the last call of [`Self::restore_endpoints`].
    pub fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Returns the items in which the endpoints of these tasks get traffic.
    pub fn restore_endpoints(&mut self, assigned: &AssignmentItems) -> AssignmentItems {
        self.is_changed = false;
        let mut items = assigned.clone();
        for task in self.ready.iter().filter_map(|id| assigned_task(assigned, *id)) {
            for key in task.addresses.iter().map(|address| ItemKey::Endpoint(address.network, task.id)) {
                if let Some(AssignmentItem::Endpoint(endpoint)) = items.get_mut(&key) {
                    endpoint.serving = true;
                    endpoint.is_waiting = false;
                }
            }
        }
        items
    }
}

#[cfg(test)]
mod tests {
    use model::CheckFailure::{Restarting, Unhealthy};
    use model::TaskState::{Failed, Running, Shutdown};
    use wire::assignment::AssignedEndpoint;

    use super::*;

    #[test]
    fn node_restores_the_endpoint_of_a_task_that_is_ready_after_a_restart() {
        let mut restarted = RestartedTasks::default();
        for (assigned, desired, observed, expected) in [
            (Some(Restarting), Running, (Running, Some(Restarting)), false),
            (Some(Restarting), Running, (Running, None), true),
            (Some(Restarting), Running, (Running, Some(Unhealthy)), false),
            (Some(Restarting), Running, (Failed, None), false),
            (Some(Restarting), Shutdown, (Running, None), false),
            (None, Running, (Running, None), false),
        ] {
            let mut task = Task::clone(&crate::fake::assignment("1→a running ip=back:10.0.1.2").task);
            let (id, mut status) = (task.id, task.status.clone());
            (status.state, status.check_failure) = observed;
            (task.status.check_failure, task.desired_state) = (assigned, desired);
            let endpoint = AssignmentItem::Endpoint(AssignedEndpoint {
                network: task.addresses[0].network,
                task: id,
                service: task.service,
                address: task.addresses[0].address,
                node: task.node.unwrap(),
                serving: false,
                name: String::new(),
                hostname: String::new(),
                is_node_down: false,
                accepts_client_address: false,
                spec_version: task.spec_version,
                is_waiting: true,
                is_fallback: false,
            });
            let key = endpoint.key();
            let items = [endpoint, AssignmentItem::Task(task.into())].map(|item| (item.key(), item));
            let statuses = std::iter::once((id, status)).collect();
            let state = AgentState { items: items.into_iter().collect(), statuses };

            restarted.update(id, &state);
            let items = restarted.restore_endpoints(&state.items);

            let serves =
                matches!(items.get(&key), Some(AssignmentItem::Endpoint(it)) if it.serving && !it.is_waiting);
            assert_eq!(serves, expected, "{assigned:?} {desired:?} {observed:?}");
        }
    }
}
