//! Waits for the services of a stack to converge.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, bail};
use client::{Context, Route};
use engine_json::{Node, Service, Task, Time};

use super::stack_filter;
use crate::service::converge::{
    ProgressDisplay, Stability, check_update_failure, has_no_eligible_node, is_rolling_back, monitor_period,
    warn_of_unavailable_ports,
};
use crate::service::progress::{LineStatus, Progress, TaskLine, service_progress};

/// The polling interval.
const POLL: Duration = Duration::from_millis(200);
/// The number of failed tasks of one slot at which the deployment counts as failed. A service that needs another one,
/// which starts at the same time, fails a few times first.
const FAILURES_MAX: usize = 5;
/// The number of log lines shown of a task that keeps failing.
const LOG_LINES_SHOWN: &str = "10";

/// The ids of failed tasks, by service, slot and node.
type Failures = BTreeMap<(String, u32, String), BTreeSet<String>>;

/// The services for which a deployment waits.
pub(super) struct Awaited {
    pub changed: Vec<String>,
    /// Unchanged, but an earlier deployment has failed or not ended. Its repetition must not count as a success.
    pub unfinished: Vec<Service>,
}

impl Awaited {
    fn first_missing(&self, services: &[Service]) -> Option<&String> {
        let present: BTreeSet<_> = services.iter().map(|service| &service.spec.name).collect();
        let mut names = self.changed.iter().chain(self.unfinished.iter().map(|service| &service.spec.name));
        names.find(|name| !present.contains(name))
    }

    fn select(&self, mut service: Service) -> Option<Service> {
        let Some(before) = self.unfinished.iter().find(|before| before.id == service.id) else {
            return self.changed.contains(&service.spec.name).then_some(service);
        };
        // An earlier rollback has led to the spec of the files, and is no failure of this deployment.
        if !has_unfinished_update(before) && !has_unfinished_update(&service) {
            service.update_status = None;
        }
        Some(service)
    }
}

fn has_unfinished_update(service: &Service) -> bool {
    let state = service.update_status.as_ref().map(|status| status.state.as_str());
    matches!(state, Some("updating" | "paused" | "rollback_paused"))
}

/// Returns the unchanged services that have not converged.
pub(super) async fn unfinished(context: &Context, stack: &str, kept: Vec<&Service>) -> Result<Vec<Service>> {
    if kept.is_empty() {
        return Ok(Vec::new());
    }
    let (tasks, active) = tasks_and_active_nodes(context, stack).await?;
    let is_unfinished = |service: &&Service| {
        let own: Vec<Task> = tasks.iter().filter(|task| task.service_id == service.id).cloned().collect();
        !is_settled(service, &own, &active, context.console.now())
    };
    Ok(kept.into_iter().filter(is_unfinished).cloned().collect())
}

/// Returns `true` if waiting for a service cannot reveal a failure of an earlier deployment.
fn is_settled(service: &Service, tasks: &[Task], active: &BTreeSet<String>, now: Time) -> bool {
    let in_state = |state: &'static str| tasks.iter().filter(move |task| task.status.state == state);
    // A program that keeps exiting also runs for a moment in between.
    let is_monitored = in_state("failed").chain(in_state("complete")).next().is_some()
        && in_state("running").any(|task| now.since(task.status.timestamp) < monitor_period(service));
    let is_stable = !is_monitored && service_progress(service, tasks, active, false).is_converged;
    !has_unfinished_update(service) && is_stable
}

/// Returns the tasks of the current versions, and the ids of the nodes that are not down.
async fn tasks_and_active_nodes(context: &Context, stack: &str) -> Result<(Vec<Task>, BTreeSet<String>)> {
    let mut filters = stack_filter(stack);
    filters.add("_up-to-date", "true");
    let tasks = context.engine.get(Route::new("/tasks").with_filters(&filters)).await?;
    let nodes: Vec<Node> = context.engine.get(Route::new("/nodes")).await?;
    Ok((tasks, nodes.into_iter().filter(|node| node.status.state != "down").map(|node| node.id).collect()))
}

/// Waits until the named services run and have been stable for the monitor period of their update settings. If
/// the tasks of a slot keep failing, prints the last log lines and returns an error.
pub(super) async fn until_converged(
    context: &mut Context,
    stack: &str,
    awaited: &Awaited,
    is_quiet: bool,
) -> Result<()> {
    let mut display = ProgressDisplay::new(is_quiet);
    let mut stability = Stability::default();
    let mut failures = Failures::new();
    let mut deployed = BTreeMap::new();
    loop {
        let services: Vec<Service> =
            context.engine.get(Route::new("/services").with_filters(&stack_filter(stack))).await?;
        let services: Vec<Service> =
            services.into_iter().filter_map(|service| awaited.select(service)).collect();
        if let Some(name) = awaited.first_missing(&services) {
            bail!("service {name} was removed before this deployment had converged");
        }
        for service in &services {
            check_update_failure(service)
                .or_else(|error| bail!("{error}; see `drover service why {}`", service.spec.name))?;
            check_not_superseded(
                deployed.entry(service.spec.name.clone()).or_insert_with(|| service.clone()),
                service,
            )?;
        }
        let (tasks, active) = tasks_and_active_nodes(context, stack).await?;
        if let Some(task) = failing_task(&services, &tasks, &mut failures) {
            return report_failure(context, &services, task).await;
        }
        let services = without_idle(context, services, &tasks).await?;
        let progress = summary(&services, &tasks, &active);
        display.draw(&mut context.console, &progress)?;
        if let Some(failure) = progress.failure {
            bail!(failure);
        }
        let stable_period = services
            .iter()
            .filter(|service| service.job_status.is_none())
            .map(monitor_period)
            .max()
            .unwrap_or_default();
        if stability.detect_failure(&services, &progress) {
            display.set_footer(&mut context.console, "verify: Detected task failure")?;
        } else if let Some(remaining) = stability.remaining(stable_period) {
            if remaining.is_zero() {
                display.set_footer(&mut context.console, &format!("verify: Stack {stack} converged"))?;
                for service in &services {
                    warn_of_unavailable_ports(context, service).await;
                }
                return Ok(());
            }
            display.show_stabilizing(&mut context.console, remaining)?;
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Fails if somebody has replaced the version that is awaited, since the success of another version proves nothing.
fn check_not_superseded(deployed: &Service, current: &Service) -> Result<()> {
    if deployed.spec.task_template != current.spec.task_template && !is_rolling_back(current) {
        bail!(
            "service {} was updated by another command before this deployment had converged",
            current.spec.name
        );
    }
    Ok(())
}

/// Leaves out global services for which no node is eligible, since they get no task to wait for.
async fn without_idle(context: &Context, services: Vec<Service>, tasks: &[Task]) -> Result<Vec<Service>> {
    let mut awaited = Vec::new();
    for service in services {
        if !has_no_eligible_node(context, &service, tasks).await {
            awaited.push(service);
        } else if service.job_status.is_some() {
            bail!("job {} cannot run: no node is eligible", service.spec.name);
        }
    }
    Ok(awaited)
}

/// Returns the progress of all services, with one line for each.
fn summary(services: &[Service], tasks: &[Task], nodes: &BTreeSet<String>) -> Progress {
    let mut lines = Vec::new();
    let (mut converged, mut failure) = (0, None);
    for service in services {
        let service_tasks: Vec<Task> =
            tasks.iter().filter(|task| task.service_id == service.id).cloned().collect();
        let Progress { overall, lines: of_tasks, is_converged, failure: job_failure } =
            service_progress(service, &service_tasks, nodes, false);
        // The old tasks may be stable, but the deployment fails once the rollback is complete.
        let is_converged = is_converged && !is_rolling_back(service);
        converged += usize::from(is_converged);
        let failure_message =
            job_failure.map(|reason| format!("job {} cannot complete: {reason}", service.spec.name));
        failure = failure.or(failure_message);
        let is_running =
            |stage: &LineStatus| matches!(stage, LineStatus::InState(state) if state == "running");
        let failing_line = of_tasks.iter().find(|line| matches!(line.stage, LineStatus::Failing(_)));
        let unfinished_line = failing_line.or_else(|| of_tasks.iter().find(|line| !is_running(&line.stage)));
        let stage = match unfinished_line {
            Some(line) if !is_converged => line.stage.clone(),
            _ => LineStatus::InState(if is_converged { "running" } else { "starting" }.into()),
        };
        let counts = overall.split_once(": ").map_or("", |(_, counts)| counts);
        lines.push(TaskLine { label: format!("{}: {counts}", service.spec.name), stage });
    }
    Progress {
        overall: format!("overall progress: {converged} out of {} services", services.len()),
        lines,
        is_converged: converged == services.len(),
        failure,
    }
}

/// Returns the newest task of a slot whose tasks keep failing.
fn failing_task<'a>(services: &[Service], tasks: &'a [Task], failures: &mut Failures) -> Option<&'a Task> {
    let has_failed = |task: &&Task| matches!(task.status.state.as_str(), "failed" | "rejected");
    let service_of = |task: &Task| services.iter().find(|service| service.id == task.service_id);
    let mut failed: Vec<(&Task, &Service)> =
        tasks.iter().filter(has_failed).filter_map(|task| Some((task, service_of(task)?))).collect();
    failed.sort_by_key(|(task, _)| task.created_at);
    for (task, service) in &failed {
        // Replicas are identified by their slot, other tasks by their node.
        let mode = &service.spec.mode;
        let is_numbered = mode.global.is_none() && mode.global_job.is_none();
        let node = if is_numbered { String::new() } else { task.node_id.clone() };
        let failed_task_ids = failures.entry((task.service_id.clone(), task.slot, node)).or_default();
        failed_task_ids.insert(task.id.clone());
    }
    let is_failing = |(task, service): &(&Task, &Service)| {
        failures
            .values()
            .any(|task_ids| task_ids.len() >= failures_max(service) && task_ids.contains(&task.id))
    };
    failed.into_iter().rev().find(is_failing).map(|(task, _)| task)
}

/// Returns the number of failed tasks of one slot at which a service counts as failed; 1 if the restart policy allows
/// no retry.
fn failures_max(service: &Service) -> usize {
    let restart = service.spec.task_template.restart_policy.clone().unwrap_or_default();
    let attempts = match restart.condition.as_str() {
        "none" => 0,
        _ => restart.max_attempts.filter(|attempts| *attempts > 0).unwrap_or(u64::MAX),
    };
    usize::try_from(attempts).unwrap_or(usize::MAX).saturating_add(1).min(FAILURES_MAX)
}

/// Prints the last log lines of a task, and returns an error with the reason for its failure.
async fn report_failure(context: &mut Context, services: &[Service], task: &Task) -> Result<()> {
    let service = services.iter().find(|service| service.id == task.service_id);
    let name = service.map_or(task.service_id.as_str(), |service| &service.spec.name);
    let route = Route::new(format!("/tasks/{}/logs", task.id)).with("stdout", "1").with("stderr", "1");
    let mut log_output = Vec::new();
    // Without a container there is no log, and asking for it would only add a misleading error.
    let has_container =
        task.status.container_status.as_ref().is_some_and(|status| !status.container_id.is_empty());
    if has_container
        && let Ok(mut lines) = context.engine.get_stream(route.with("tail", LOG_LINES_SHOWN)).await
    {
        while let Ok(Some((_, line))) = lines.next_frame().await {
            log_output.extend_from_slice(b"    ");
            log_output.extend_from_slice(&line);
        }
    }
    if !log_output.is_empty() {
        context.console.write_error_line(&format!("the last log lines of a task of {name}:"));
        context.console.write_error_bytes(&log_output);
    }
    let failed = match service.map_or(FAILURES_MAX, failures_max) {
        1 => "its task failed and is not retried".to_owned(),
        times => format!("its tasks failed {times} times in a row"),
    };
    bail!("service {name} does not stay up: {failed} ({}); see `drover service ps {name}`", task.status.err)
}

#[cfg(test)]
mod tests {
    use engine_json::RestartPolicy;

    use super::*;

    #[test]
    fn deployment_fails_if_another_version_replaces_its_own() {
        let service = |image: &str, replicas: u32| -> Service {
            let task = serde_json::json!({"ContainerSpec": {"Image": image}});
            let spec =
                serde_json::json!({"TaskTemplate": task, "Mode": {"Replicated": {"Replicas": replicas}}});
            serde_json::from_value(serde_json::json!({"Spec": spec})).unwrap()
        };

        assert!(check_not_superseded(&service("a", 1), &service("a", 2)).is_ok());
        assert!(check_not_superseded(&service("a", 1), &service("b", 1)).is_err());
    }

    #[test]
    fn restarted_task_counts_only_after_the_monitor_period() {
        let service = serde_json::json!({"Spec": {"Mode": {"Replicated": {"Replicas": 1}}}});
        let service: Service = serde_json::from_value(service).unwrap();
        let tasks: [Task; 2] = [("failed", "shutdown"), ("running", "running")].map(|(state, desired)| {
            let status = serde_json::json!({"State": state, "Timestamp": "1970-01-01T00:00:10Z"});
            let task =
                serde_json::json!({"Slot": 1, "NodeID": "a", "DesiredState": desired, "Status": status});
            serde_json::from_value(task).unwrap()
        });
        let is_settled_at = |seconds: i64| {
            is_settled(
                &service,
                &tasks,
                &["a".to_owned()].into(),
                Time::from_nanoseconds(seconds * 1_000_000_000),
            )
        };

        assert_eq!([12, 16].map(is_settled_at), [false, true]);
    }

    #[test]
    fn failure_limit_follows_the_restart_policy() {
        let max = |condition: &str, max_attempts| {
            let mut service = Service::default();
            let policy = RestartPolicy { condition: condition.into(), max_attempts, ..Default::default() };
            service.spec.task_template.restart_policy = Some(policy);
            failures_max(&service)
        };

        assert_eq!(failures_max(&Service::default()), FAILURES_MAX);
        assert_eq!(max("none", None), 1);
        assert_eq!(max("any", Some(0)), FAILURES_MAX);
        assert_eq!(max("on-failure", Some(2)), 3);
        assert_eq!(max("any", Some(u64::MAX)), FAILURES_MAX);
    }

    #[test]
    fn service_that_is_gone_at_the_first_poll_is_missing() {
        let awaited = Awaited { changed: vec!["shop_web".into()], unfinished: Vec::new() };
        let mut service = Service::default();
        service.spec.name = "shop_web".into();

        assert_eq!(awaited.first_missing(&[]).unwrap(), "shop_web");
        assert_eq!(awaited.first_missing(&[service]), None);
    }
}
