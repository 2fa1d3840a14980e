//! Decides for which other writer of its volumes a task waits; pure.

use std::collections::BTreeMap;

use model::{Task, TaskId, TaskState, TaskTemplate};

use crate::runtime::VolumeUser;

/// The tasks of a node, without those that are removed with their service or slot.
pub(super) type AssignedTasks = BTreeMap<TaskId, AssignedTask>;

/// What the decision needs of an assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct AssignedTask {
    pub is_desired: bool,
    /// Set unless it belongs to a job or to a declared sidecar.
    is_server: bool,
    excludes_other_servers: bool,
}

impl AssignedTask {
    pub fn new(task: &Task, template: Option<&TaskTemplate>) -> Option<Self> {
        let is_sidecar = template.is_some_and(|it| it.service_labels.extensions().accepts_two_writers);
        (task.desired_state != TaskState::Remove).then(|| Self {
            is_desired: !task.desired_state.is_stop(),
            is_server: !task.is_job && !is_sidecar,
            excludes_other_servers: template.is_some_and(|it| it.excludes_other_servers),
        })
    }

    /// Returns `true` if this task must not start beside the other one on an exclusive directory.
    fn excludes(self, other: Self, user: &VolumeUser) -> bool {
        (self.is_server && other.is_server)
            && (user.is_same_service || self.excludes_other_servers || other.excludes_other_servers)
    }
}

/// The reason why a task waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait<'a> {
    /// This user is about to stop.
    Stopping(&'a VolumeUser),
    /// This user is the server of an exclusive directory.
    Server(&'a VolumeUser),
}

/// Returns what the start of a task waits for.
pub(super) fn before_start<'a>(
    own: AssignedTask,
    tasks: &AssignedTasks,
    users: &'a [VolumeUser],
) -> Option<Wait<'a>> {
    for user in users.iter().filter(|user| user.is_writer) {
        match tasks.get(&user.task).filter(|other| other.is_desired) {
            Some(other) if user.is_exclusive && own.excludes(*other, user) => {
                return Some(Wait::Server(user));
            }
            None if user.is_exclusive || may_replace(user, tasks, users) => {
                return Some(Wait::Stopping(user));
            }
            Some(_) | None => {}
        }
    }
    None
}

/// Returns `true` if a task may be the replacement of a stopping writer. Their volume may hold an unknown database.
fn may_replace(stopping: &VolumeUser, tasks: &AssignedTasks, users: &[VolumeUser]) -> bool {
    if stopping.is_same_service {
        // A replica that keeps running shows that the service shares the volume.
        let mut replicas = users.iter().filter(|user| user.is_same_service && user.volume == stopping.volume);
        return !replicas.any(|replica| is_desired(tasks, replica));
    }
    let is_removed = !tasks.contains_key(&stopping.task);
    is_removed && stopping.is_first_use
}

pub(super) fn is_desired(tasks: &AssignedTasks, user: &VolumeUser) -> bool {
    tasks.get(&user.task).is_some_and(|task| task.is_desired)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assigned(words: &str) -> AssignedTask {
        AssignedTask {
            is_desired: !words.contains("stopping"),
            is_server: !words.contains("job"),
            excludes_other_servers: !words.contains("older"),
        }
    }

    /// Decides for a task beside the comma-separated users of its volume.
    fn decide(own: &str, others: &str) -> &'static str {
        let (mut tasks, mut users) = (AssignedTasks::new(), Vec::new());
        for (words, task) in others.split(',').zip((1..).map(TaskId::from_bits)) {
            if !words.contains("removed") {
                tasks.insert(task, assigned(words));
            }
            users.push(VolumeUser {
                task,
                container: words.to_owned(),
                volume: "data".to_owned(),
                is_writer: !words.contains("reader"),
                is_exclusive: own.contains("exclusive"),
                is_same_service: words.contains("replica"),
                is_first_use: own.contains("first"),
                has_other_options: false,
            });
        }
        match before_start(assigned(own), &tasks, &users) {
            None => "starts",
            Some(Wait::Stopping(_)) => "waits",
            Some(Wait::Server(_)) => "second server",
        }
    }

    #[test]
    fn task_on_a_shared_volume_waits_only_for_what_it_replaces() {
        for (own, others, expected) in [
            ("", "worker, replica", "starts"),
            ("first", "stopping worker", "starts"),
            ("", "removed worker", "starts"),
            ("first", "removed worker", "waits"),
            ("", "stopping replica", "waits"),
            ("", "removed replica, worker", "waits"),
            ("", "stopping replica, replica", "starts"),
        ] {
            assert_eq!(decide(own, others), expected, "{own} beside {others}");
        }
    }

    #[test]
    fn exclusive_directory_has_one_server() {
        for (own, others, expected) in [
            ("", "renamed", "second server"),
            ("", "older", "second server"),
            ("older", "renamed", "second server"),
            ("older", "older replica", "second server"),
            ("older", "older", "starts"),
            ("", "replica", "second server"),
            ("job", "server", "starts"),
            ("", "job, reader, stopping reader", "starts"),
            ("", "stopping job", "waits"),
        ] {
            assert_eq!(decide(&format!("exclusive {own}"), others), expected, "{own} beside {others}");
        }
    }
}
