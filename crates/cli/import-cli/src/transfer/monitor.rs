//! Whether the tasks that a switch or revert has started keep running.

use std::time::Duration;

use anyhow::Result;
use client::Context;
use swarm_import::is_running;
use swarm_import::task::{Task, TaskState};

use super::observation::ServiceState;
use super::{Transfer, Wait, report};

/// The default monitoring period of an update.
pub const MONITOR_PERIOD: Duration = Duration::from_secs(5);

impl Transfer<'_> {
    /// Waits for a period in which no task fails. The first ones may, while their database starts.
    pub(super) async fn await_stable(&self, context: &mut Context) -> Result<()> {
        report(context, "Checking that the tasks keep running");
        let mut wait = Wait::new();
        while let Some(failure) = self.monitor(context, MONITOR_PERIOD).await? {
            wait.pause(context, format!("the tasks to keep running: {failure}"), self.timeout).await?;
        }
        Ok(())
    }

    /// Waits for a period, and returns a failure in it.
    pub(super) async fn monitor(&self, context: &mut Context, period: Duration) -> Result<Option<String>> {
        let before = self.observe_with_retries(context).await?;
        tokio::time::sleep(period).await;
        let after = self.observe_with_retries(context).await?;
        let failing =
            before.iter().zip(&after).find(|(old, new)| is_failing(&old.drover, &new.drover, new.expected()));
        Ok(failing.map(|(_, service)| {
            format!(
                "{} fails in Drover: {}",
                service.planned.name,
                service.drover.error().unwrap_or("a task has ended")
            )
        }))
    }
}

/// Returns `true` if a task has failed between two observations, or an earlier one was not yet replaced at the first.
pub fn is_failing(before: &ServiceState, after: &ServiceState, expected: u64) -> bool {
    let has_failed = |task: &&Task| task.status.state == TaskState::Failed;
    let is_new = |task: &Task| before.tasks.iter().filter(has_failed).all(|old| old.id != task.id);
    let was_incomplete = before.counts().ready < expected;
    expected > 0 && after.tasks.iter().filter(has_failed).any(|task| was_incomplete || is_new(task))
}

/// Counts the tasks that run at both observations, or have completed for good.
pub fn count_stable(before: &ServiceState, after: &ServiceState) -> u64 {
    let was_running = |task: &Task| before.tasks.iter().any(|old| old.id == task.id && is_running(old));
    after.tasks.iter().filter(|task| is_running(task) && was_running(task)).count() as u64 + after.completed()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::response::decode;

    fn state(states: &str) -> ServiceState {
        let tasks = states
            .split(' ')
            .zip(0_u32..)
            .map(|(state, id)| json!({"ID": id.to_string(), "DesiredState": "running", "Status": {"State": state}}));
        ServiceState { tasks: tasks.map(decode).collect(), ..ServiceState::default() }
    }

    #[test]
    fn crash_loop_is_found_in_each_phase() {
        for (before, after) in
            [("running", "failed"), ("running", "failed running"), ("failed", "failed running")]
        {
            assert!(is_failing(&state(before), &state(after), 1), "{before}, {after}");
        }
    }

    #[test]
    fn recovered_service_and_one_that_did_not_run_in_swarm_pass() {
        assert!(!is_failing(&state("failed running"), &state("failed running"), 1));
        assert!(!is_failing(&state("running"), &state("failed"), 0));
    }

    #[test]
    fn replaced_task_is_not_stable_whatever_its_exit_status() {
        for (before, after, stable) in [
            ("running", "failed", 0),
            ("running", "failed running", 0),
            ("running", "complete running", 0),
            ("running starting", "running running", 1),
            ("failed running", "failed running", 1),
        ] {
            assert_eq!(count_stable(&state(before), &state(after)), stable, "{before}, {after}");
        }
    }
}
