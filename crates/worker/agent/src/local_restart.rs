//! Decides whether a node may restart the container of a task by itself, while the cluster has no leader. Pure.
//!
//! The node cannot tell a lost quorum from a partition, behind which managers replace its tasks. So it restarts only what may run
//! beside its replacement.

use std::time::Duration;

use model::{EndCause, RestartCondition, RestartPolicy, TaskState, Timestamp};
use wire::assignment::{AssignmentItem, AssignmentItems, ItemKey};

use crate::runtime::{Exit, TaskAssignment};

/// Returns the delay of the restart after an exit, or `None` if the task ends. `earlier` has the times of this node's restarts
/// of the task.
pub(crate) fn restart_delay(
    assignment: &TaskAssignment,
    items: &AssignmentItems,
    exit: Exit,
    earlier: &[Timestamp],
    now: Timestamp,
) -> Option<Duration> {
    let TaskAssignment { task, spec, .. } = assignment;
    let has_several_replicas = matches!(
        items.get(&ItemKey::Policy(task.service)),
        Some(AssignmentItem::Policy(policy)) if policy.has_several_replicas
    );
    let is_replica = !task.is_job && task.desired_state == TaskState::Running;
    let has_fencing = spec.service_labels.extensions().fencing_timeout.is_some();
    let cause = exit.cause.unwrap_or(EndCause::Exit);
    if !is_replica || !has_several_replicas || has_fencing {
        return None;
    }
    if cause == EndCause::HostShutdown || assignment.needs_manager() {
        return None;
    }
    let policy = spec.task.restart.clone().unwrap_or_default();
    let is_wanted = match policy.condition {
        RestartCondition::None => false,
        RestartCondition::OnFailure => exit.code != 0 || !cause.is_own(),
        RestartCondition::Any => true,
    };
    let is_in_window =
        |time: Timestamp| policy.finite_window().is_none_or(|window| now.duration_since(time) < window);
    // Only the time of the managers' last restart is known, so that all of theirs count as long as that one.
    let by_managers = if is_in_window(task.meta.created_at) { u64::from(task.restarts.total) } else { 0 };
    let attempts = by_managers + earlier.iter().filter(|time| is_in_window(**time)).count() as u64;
    let has_attempt = policy.max_attempts == 0 || attempts < policy.max_attempts;
    (is_wanted && has_attempt).then(|| policy.delay.unwrap_or(RestartPolicy::DELAY_DEFAULT))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{Task, TaskTemplate, TrafficPolicy};
    use wire::assignment::AssignedPolicy;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    struct Case {
        task: Task,
        policy: RestartPolicy,
        has_several_replicas: bool,
        exit: Exit,
        /// The ages of the node's restarts, in seconds.
        earlier: Vec<u32>,
    }

    fn time(age_seconds: u32) -> Timestamp {
        Timestamp(0).plus(SECOND * (1000 - age_seconds))
    }

    fn delay(change: impl FnOnce(&mut Case)) -> Option<Duration> {
        let assignment = crate::fake::assignment("1→a running");
        let mut case = Case {
            task: Task::clone(&assignment.task),
            policy: RestartPolicy::default(),
            has_several_replicas: true,
            exit: Exit { code: 1, cause: Some(EndCause::Exit) },
            earlier: Vec::new(),
        };
        case.task.meta.created_at = time(100);
        change(&mut case);
        let mut spec = TaskTemplate::clone(&assignment.spec);
        spec.task.restart = Some(case.policy);
        let policy = AssignmentItem::Policy(AssignedPolicy {
            service: case.task.service,
            traffic: TrafficPolicy::default(),
            is_autoscaled: false,
            scales_from_zero: false,
            has_several_replicas: case.has_several_replicas,
            has_planned_gap: false,
        });
        let items = std::iter::once((policy.key(), policy)).collect();
        let assignment = TaskAssignment { task: Arc::new(case.task), spec: Arc::new(spec), ..assignment };
        let earlier: Vec<_> = case.earlier.into_iter().map(time).collect();
        restart_delay(&assignment, &items, case.exit, &earlier, time(0))
    }

    #[test]
    fn only_one_of_several_replicas_that_should_run_is_restarted() {
        assert_eq!(delay(|_| {}), Some(RestartPolicy::DELAY_DEFAULT));
        assert_eq!(delay(|it| it.has_several_replicas = false), None);
        assert_eq!(delay(|it| it.task.is_job = true), None);
        assert_eq!(delay(|it| it.task.desired_state = TaskState::Shutdown), None);
        assert_eq!(delay(|it| it.exit.cause = Some(EndCause::HostShutdown)), None);
    }

    #[test]
    fn condition_and_delay_are_those_of_the_policy() {
        for (condition, code, cause, expected) in [
            (RestartCondition::None, 1, EndCause::Exit, None),
            (RestartCondition::OnFailure, 0, EndCause::Exit, None),
            (RestartCondition::OnFailure, 0, EndCause::User, Some(SECOND)),
            (RestartCondition::OnFailure, 137, EndCause::OutOfMemory, Some(SECOND)),
            (RestartCondition::Any, 0, EndCause::Exit, Some(SECOND)),
        ] {
            let delay = delay(|it| {
                it.policy = RestartPolicy { condition, delay: Some(SECOND), ..RestartPolicy::default() };
                it.exit = Exit { code, cause: Some(cause) };
            });

            assert_eq!(delay, expected, "{condition:?} {code} {cause:?}");
        }
    }

    #[test]
    fn restarts_of_managers_and_of_the_node_share_the_attempts_of_a_window() {
        for (by_managers, earlier, window, expected) in [
            (0, vec![50], None, true),
            (0, vec![50, 10], None, false),
            (1, vec![50], None, false),
            (2, vec![], Some(200), false),
            (2, vec![50], Some(60), true),
            (0, vec![50, 10], Some(60), false),
            (0, vec![50, 10], Some(30), true),
        ] {
            let delay = delay(|it| {
                (it.policy.max_attempts, it.policy.window) = (2, window.map(|seconds| SECOND * seconds));
                (it.task.restarts.total, it.earlier) = (by_managers, earlier.clone());
            });

            assert_eq!(delay.is_some(), expected, "{by_managers} {earlier:?} {window:?}");
        }
    }
}
