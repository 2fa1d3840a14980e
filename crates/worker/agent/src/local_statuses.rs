//! What this node knows about its own tasks before their assignments say it.

use std::collections::BTreeSet;

use model::{Task, TaskId};

use crate::journal::AgentState;
use crate::task_assignment::assigned_task;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LocalStatuses {
    /// The tasks that are ready again, while their assignments still withdraw them for a restart.
    pub restarted: BTreeSet<TaskId>,
    /// The tasks that have ended, restart, or are being stopped for their health check.
    pub out_of_service: BTreeSet<TaskId>,
}

impl LocalStatuses {
    /// Follows a change of the assignment or the status of a task. Returns `true` if that makes a difference.
    pub fn update(&mut self, id: TaskId, state: &AgentState, has_exited: bool) -> bool {
        let assigned = assigned_task(&state.items, id);
        let observed = assigned
            .zip(state.statuses.get(&id))
            .map(|(task, status)| Task { status: status.clone(), ..Task::clone(task) });
        let is_out_of_service = observed
            .as_ref()
            .is_some_and(|task| has_exited || task.status.state.is_terminal() || task.is_out_of_service());
        let is_restarted = !is_out_of_service
            && assigned.is_some_and(|task| task.is_live() && task.is_restarting())
            && observed.is_some_and(|task| task.is_ready());
        let set = |tasks: &mut BTreeSet<TaskId>, is_member| match is_member {
            true => tasks.insert(id),
            false => tasks.remove(&id),
        };
        set(&mut self.restarted, is_restarted) | set(&mut self.out_of_service, is_out_of_service)
    }
}

#[cfg(test)]
mod tests {
    use model::CheckFailure::{Overloaded, Restarting, Unhealthy};
    use model::TaskState::{Failed, Running, Shutdown, Starting};
    use wire::assignment::AssignmentItem;

    use super::*;

    #[test]
    fn own_status_restores_or_withdraws_a_task() {
        for (assigned, desired, observed, has_exited, expected) in [
            (Some(Restarting), Running, (Running, None), false, "restarted"),
            (Some(Restarting), Running, (Running, None), true, "out of service"),
            (Some(Restarting), Running, (Running, Some(Restarting)), false, "out of service"),
            (Some(Restarting), Running, (Running, Some(Unhealthy)), false, "out of service"),
            (Some(Restarting), Running, (Failed, None), false, "out of service"),
            (Some(Restarting), Shutdown, (Running, None), false, ""),
            (None, Running, (Running, None), true, "out of service"),
            (None, Running, (Running, None), false, ""),
            (None, Running, (Running, Some(Overloaded)), false, ""),
            (None, Running, (Starting, None), false, ""),
        ] {
            let mut task = Task::clone(&crate::fake::assignment("1→a running ip=back:10.0.1.2").task);
            let (id, mut status) = (task.id, task.status.clone());
            (status.state, status.check_failure) = observed;
            (task.status.check_failure, task.desired_state) = (assigned, desired);
            let item = AssignmentItem::Task(task.into());
            let state = AgentState {
                items: std::iter::once((item.key(), item)).collect(),
                statuses: std::iter::once((id, status)).collect(),
            };
            let mut statuses = LocalStatuses::default();

            let is_changed = statuses.update(id, &state, has_exited);

            let case = format!("{assigned:?} {desired:?} {observed:?} {has_exited}");
            assert_eq!(statuses.restarted.contains(&id), expected == "restarted", "{case}");
            assert_eq!(statuses.out_of_service.contains(&id), expected == "out of service", "{case}");
            assert_eq!(is_changed, !expected.is_empty(), "{case}");
            statuses.update(id, &AgentState::default(), false);
            assert_eq!(statuses, LocalStatuses::default(), "{case}");
        }
    }
}
