//! Decides when a command stops waiting for tasks that fail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine_json::{Service, Task};

use super::is_rolling_back;
use crate::service::progress::slots;

/// The number of failed tasks of one slot at which a service counts as failed. A service that needs another one, which
/// starts at the same time, fails a few times first.
const FAILURES_MAX: usize = 5;
/// The default restart delay plus the default monitor period. A restarted task that ends earlier was never stable.
const STABLE_AGE: Duration = Duration::from_secs(10);

/// The ids of failed tasks by service, slot and node. Managers keep only the last few.
#[derive(Default)]
pub(crate) struct Failures(BTreeMap<(String, u32, String), BTreeSet<String>>);

/// A slot that is not expected to recover.
pub(crate) struct Failure<'a> {
    /// Its last failed task.
    pub task: &'a Task,
    pub is_retried: bool,
    count: usize,
}

impl Failures {
    /// Records the up-to-date tasks of a poll, and returns a slot of the service whose tasks keep failing.
    pub(crate) fn record<'a>(&mut self, service: &Service, tasks: &'a [Task]) -> Option<Failure<'a>> {
        // A restored version may have failed tasks from its first time. Managers pause a rollback that fails.
        if service.schedule_status.is_some() || is_rolling_back(service) {
            return None;
        }
        let is_failure = |task: &Task| {
            has_failed(task) && task.status.cause != "host-shutdown"
                || is_restarted_by_default(task) && task.status.timestamp.since(task.created_at) < STABLE_AGE
        };
        let failures = slots(service, tasks).into_iter().filter_map(|((number, node), slot)| {
            if let Some(task) = slot.first().filter(|task| {
                is_interrupted(service, task) && slot.iter().all(|task| task.status.state != "complete")
            }) {
                return Some(Failure { task, is_retried: false, count: 1 });
            }
            let newest = slot.iter().position(|task| is_failure(task))?;
            let ids = self.0.entry((service.id.clone(), number, node.to_owned())).or_default();
            ids.extend(slot.iter().filter(|task| is_failure(task)).map(|task| task.id.clone()));
            let task = slot[newest];
            let is_retried = newest > 0 || task.desired_state != "shutdown";
            let has_recovered = slot[..newest]
                .iter()
                .any(|task| matches!(task.status.state.as_str(), "running" | "complete" | "shutdown"));
            let count = ids.len();
            // A global service also gets no replacement on a node that has left.
            let limit = if is_retried || has_unlimited_restarts(service) { FAILURES_MAX } else { 1 };
            (!has_recovered && count >= limit).then_some(Failure { task, is_retried, count })
        });
        failures.min_by_key(|failure| failure.is_retried)
    }
}

impl Failure<'_> {
    /// Returns the error message of the command.
    pub(crate) fn describe(&self, service: &Service) -> String {
        let name = &service.spec.name;
        let subject = match service.job_status {
            Some(_) => format!("job {name} has failed"),
            None => format!("service {name} does not stay up"),
        };
        let error = format::escape::line(&self.task.status.err);
        let cause = match self.count {
            _ if is_interrupted(service, self.task) => {
                "its task was stopped or lost with its node, and is not retried".to_owned()
            }
            count if !has_failed(self.task) => {
                format!("its tasks exited with 0 and were restarted {count} times")
            }
            1 => format!("its task failed and is not retried ({error})"),
            count if self.is_retried => {
                format!("its tasks failed {count} times in a row and are still retried ({error})")
            }
            count => format!("its tasks failed {count} times in a row ({error})"),
        };
        format!("{subject}: {cause}; see `drover service why {name}`")
    }
}

/// Returns `true` if a task has not failed, but has been stopped or lost. As the newest one of its slot, it has no
/// replacement: managers create that in the same step. The slots of nodes get theirs when the node returns.
fn is_interrupted(service: &Service, task: &Task) -> bool {
    let mode = &service.spec.mode;
    task.desired_state == "shutdown"
        && match task.status.cause.as_str() {
            "host-shutdown" => mode.replicated.is_some() || mode.replicated_job.is_some(),
            _ => mode.replicated_job.is_some() && !has_failed(task) && task.status.state != "complete",
        }
}

fn has_unlimited_restarts(service: &Service) -> bool {
    let policy = service.spec.task_template.restart_policy.as_ref();
    policy.is_none_or(|policy| policy.condition != "none" && policy.max_attempts.unwrap_or(0) == 0)
}

pub(crate) fn has_failed(task: &Task) -> bool {
    matches!(task.status.state.as_str(), "failed" | "rejected")
}

/// Returns `true` if a task has exited with 0, and is replaced only because its service sets no restart policy.
pub(crate) fn is_restarted_by_default(task: &Task) -> bool {
    task.status.state == "complete" && task.job_iteration.is_none() && task.spec.restart_policy.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses the observed states of the tasks of a slot, the newest first.
    fn slot(states: &str, first_id: usize) -> Vec<Task> {
        let task = |(state, id): (&str, usize)| {
            let desired = if matches!(state, "ready" | "running") { state } else { "shutdown" };
            let mut task = Task { id: id.to_string(), desired_state: desired.into(), ..Task::default() };
            task.status.state = state.into();
            task
        };
        states.split(' ').zip(first_id..).map(task).collect()
    }

    #[test]
    fn slot_fails_without_a_replacement_or_after_five_attempts() {
        let mut service = Service::default();
        service.spec.task_template.restart_policy.get_or_insert_default().max_attempts = Some(9);
        for (states, is_retried) in [
            ("failed", Some(false)),
            ("rejected failed", Some(false)),
            ("ready failed failed failed failed", None),
            ("ready failed failed failed failed failed", Some(true)),
            ("running failed failed failed failed failed", None),
            ("ready complete complete complete complete complete", Some(true)),
        ] {
            let tasks = slot(states, 0);

            let failure = Failures::default().record(&service, &tasks);

            assert_eq!(failure.map(|failure| failure.is_retried), is_retried, "{states}");
        }
    }

    #[test]
    fn deleted_tasks_still_count() {
        let mut failures = Failures::default();

        let results = [1, 2, 2, 3, 4, 5]
            .map(|id| failures.record(&Service::default(), &slot("ready failed", id)).is_some());

        assert_eq!(results, [false, false, false, false, false, true]);
    }
}
