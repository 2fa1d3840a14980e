//! Waits for new replicas that run, but get no traffic until they listen.
//!
//! Such a replica may be a standby that never listens. This wait therefore follows the success of a command, has a time
//! limit, and ends at worst with a warning.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use client::Context;
use engine_json::{Filters, Service, Task};
use tokio::time::{Instant, sleep, timeout_at};

use super::failure::has_failed;
use super::{POLL, ProgressDisplay, poll};
use crate::service::progress::Progress;

/// The time for which a command waits. After as long, managers release a task that lacks only some of its ports.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(60);

/// The wait for the ports of new replicas.
pub(crate) struct PortWait<'a> {
    services: &'a [Service],
    /// The last known state of the tasks with which the services have converged.
    tasks: Vec<Task>,
    /// The ids of the tasks that are waited for.
    awaited: BTreeSet<String>,
    timeout: Duration,
}

impl<'a> PortWait<'a> {
    pub(crate) fn new(services: &'a [Service], tasks: Vec<Task>) -> Self {
        let awaited = tasks
            .iter()
            .filter(|task| lacks_port(task) && services.iter().any(|service| is_new_replica(service, task)))
            .map(|task| task.id.clone())
            .collect();
        Self { services, tasks, awaited, timeout: LISTEN_TIMEOUT }
    }

    /// Polls the tasks that match `filters` and displays their `progress`, then warns of those that get no traffic.
    /// Fails only if the output cannot be written.
    pub(crate) async fn run(
        mut self,
        context: &mut Context,
        display: &mut ProgressDisplay,
        filters: Filters,
        progress: impl Fn(&[Task]) -> Progress,
    ) -> Result<()> {
        let deadline = Instant::now() + self.timeout;
        let known: BTreeSet<String> = self.tasks.iter().map(|task| task.id.clone()).collect();
        while let Some(footer) = self.footer().filter(|_| Instant::now() < deadline) {
            display.set_footer(&mut context.console, &footer)?;
            sleep(POLL).await;
            let Ok(Ok(tasks)) = timeout_at(deadline, poll::tasks(context, filters.clone())).await else {
                break;
            };
            self.tasks = tasks.into_iter().filter(|task| known.contains(&task.id)).collect();
            display.draw(&mut context.console, &progress(&self.tasks))?;
        }
        for warning in self.services.iter().filter_map(|service| self.warning(service)) {
            display.defer_warning(warning);
        }
        Ok(())
    }

    fn awaited_tasks(&self) -> impl Iterator<Item = &Task> {
        self.tasks.iter().filter(|task| self.awaited.contains(&task.id))
    }

    /// Returns the status line, or `None` if no task is left to wait for.
    fn footer(&self) -> Option<String> {
        let task = self.awaited_tasks().find(|task| lacks_port(task))?;
        let (problem, seconds) = (task.status.problem(), self.timeout.as_secs());
        Some(format!("verify: A new replica {problem} (up to {seconds} seconds)..."))
    }

    fn warning(&self, service: &Service) -> Option<String> {
        let unready: Vec<&Task> = self
            .awaited_tasks()
            .filter(|task| task.service_id == service.id && (lacks_port(task) || has_failed(task)))
            .collect();
        let (name, reason) = (&service.spec.name, format::escape::line(unready.first()?.status.problem()));
        let subject = match unready.len() {
            1 => "1 new replica gets".to_owned(),
            count => format!("{count} new replicas get"),
        };
        Some(format!("WARNING: {name}: {subject} no traffic ({reason}); see `drover service why {name}`"))
    }
}

pub(super) fn lacks_port(task: &Task) -> bool {
    task.desired_state == "running" && !task.status.awaited_ports.is_empty()
}

/// Returns `true` if a task of the service has yet to get its time to listen. Managers have given it to the tasks of a
/// completed update. Both timestamps are theirs, so the clock of the client does not matter.
fn is_new_replica(service: &Service, task: &Task) -> bool {
    task.service_id == service.id
        && service.update_status.as_ref().is_none_or(|status| status.state != "completed")
        && service.updated_at.since(task.created_at) < LISTEN_TIMEOUT
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::fake;
    use crate::service::progress::service_progress;

    fn service(status: Value) -> Service {
        let service =
            json!({"Spec": {"Name": "web"}, "UpdatedAt": "2024-01-01T00:10:00Z", "UpdateStatus": status});
        serde_json::from_value(service).unwrap()
    }

    fn task(created_at: &str) -> Task {
        let task = json!({"ID": "t", "CreatedAt": format!("2024-01-01T00:{created_at}Z"), "DesiredState": "running",
            "Status": {"State": "running", "Message": "waits for port 80", "AwaitedPorts": [80]}});
        serde_json::from_value(task).unwrap()
    }

    #[test]
    fn standby_that_has_had_its_time_is_not_awaited() {
        for (status, created_at, is_awaited) in [
            (Value::Null, "10:01", true),
            (Value::Null, "09:30", true),
            (Value::Null, "09:00", false),
            (json!({"State": "completed"}), "09:59", false),
            (json!({"State": "rollback_completed"}), "09:58", true),
        ] {
            let services = [service(status)];

            let wait = PortWait::new(&services, vec![task(created_at)]);

            assert_eq!(wait.footer().is_some(), is_awaited, "{created_at}");
        }
    }

    #[tokio::test]
    async fn replica_that_never_listens_ends_the_wait_with_a_warning() {
        let dir = tempfile::tempdir().unwrap();
        let services = [service(Value::Null)];
        let wait = PortWait { timeout: 3 * POLL, ..PortWait::new(&services, vec![task("10:00")]) };
        let responses = fake::responses([("GET /tasks", json!([task("10:00")]))]);
        let progress = |tasks: &[Task]| service_progress(&services[0], tasks, &BTreeSet::new(), false);

        let outcome = client::fake::run(dir.path(), responses, "", async |context| {
            let mut display = ProgressDisplay::new(true);
            wait.run(context, &mut display, Filters::default(), progress).await.unwrap();
            display.show_result(&mut context.console, "Service web", &[])
        })
        .await;

        assert_eq!(outcome.code, 0);
        assert!(outcome.err.contains("1 new replica gets no traffic (waits for port 80)"), "{}", outcome.err);
    }
}
