//! The progress of the services of a stack, as commands that wait display it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;
use client::{Context, Route};
use engine_json::{Service, Task, Time};

use super::restart_hint::RestartHints;
use super::stack_filter;
use crate::service::converge::image::{AwaitedImages, wait_for_copies};
use crate::service::converge::readiness::PortWait;
use crate::service::converge::{
    ProgressDisplay, Stability, dependencies, has_added_replicas, has_no_eligible_node, has_rollback,
    has_same_update, is_completed, is_monitored, is_rolling_back, monitor_period, poll,
    warn_of_unavailable_ports,
};
use crate::service::progress::{LineStatus, Progress, TaskLine, service_progress, waiting_replicas_warning};

/// The polling interval.
pub(super) const POLL: Duration = Duration::from_millis(200);

/// The services for which a command waits, by name.
pub(super) struct Awaited<'a>(pub BTreeMap<String, Expectation<'a>>);

/// What a command expects of a service.
#[derive(Clone, Copy)]
pub(super) enum Expectation<'a> {
    /// The spec of the files. `before` is the service before the deployment.
    Deployed { before: Option<&'a Service> },
    /// A spec whose predecessor is unknown, as after a rollback.
    Existing,
}

impl Awaited<'_> {
    /// Returns `true` if the command does not wait for replicas of a [selected](Self::select) service that have no room:
    /// it has added none, or its update or rollback has completed.
    fn accepts_waiting_replicas(&self, service: &Service) -> bool {
        let is_settled = service.update_status.is_none() || is_completed(service);
        match self.0.get(&service.spec.name) {
            Some(Expectation::Deployed { before }) => before.is_some_and(|before| {
                let is_updated =
                    is_completed(service) && (!is_completed(before) || !has_same_update(before, service));
                is_updated || is_settled && !has_added_replicas(before, service)
            }),
            Some(Expectation::Existing) => is_settled,
            None => false,
        }
    }

    /// Returns an awaited service, without the status of a rollback that has led to the expected spec.
    fn select(&self, mut service: Service) -> Option<Service> {
        let is_rollback_expected = match *self.0.get(&service.spec.name)? {
            Expectation::Deployed { before } => {
                before.is_some_and(|before| has_rollback(before) && has_same_update(before, &service))
            }
            Expectation::Existing => true,
        };
        service.update_status.take_if(|status| is_rollback_expected && status.state == "rollback_completed");
        Some(service)
    }
}

pub(super) fn services_route(stack: &str) -> Route {
    Route::new("/services").with_filters(&stack_filter(stack))
}

pub(super) fn has_unfinished_update(service: &Service) -> bool {
    let state = service.update_status.as_ref().map(|status| status.state.as_str());
    matches!(state, Some("updating" | "paused" | "rollback_paused"))
}

/// Returns those of the named services that are no jobs, and have not converged.
pub(super) async fn unfinished_by_name(
    context: &Context,
    stack: &str,
    names: &BTreeSet<String>,
) -> Result<Vec<String>> {
    let (services, (tasks, active)) =
        tokio::try_join!(services(context, stack), tasks_and_active_nodes(context, stack))?;
    let kept = services.iter().filter(|it| it.job_status.is_none() && names.contains(&it.spec.name));
    Ok(unsettled(kept.collect(), &tasks, &active, context.console.now()))
}

fn unsettled(kept: Vec<&Service>, tasks: &[Task], active: &BTreeSet<String>, now: Time) -> Vec<String> {
    let is_unsettled = |service: &&Service| {
        let own: Vec<Task> = tasks.iter().filter(|task| task.service_id == service.id).cloned().collect();
        !is_settled(service, &own, active, now)
    };
    kept.into_iter().filter(is_unsettled).map(|service| service.spec.name.clone()).collect()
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
    Ok(tokio::try_join!(poll::current_tasks(context, stack_filter(stack)), poll::active_nodes(context))?)
}

pub(super) async fn services(context: &Context, stack: &str) -> Result<Vec<Service>> {
    Ok(poll::retry(|| context.engine.get(services_route(stack))).await?)
}

/// The awaited services of a stack as of the last poll, and their display.
#[derive(Default)]
pub(super) struct StackProgress<'a> {
    stack: &'a str,
    is_quiet: bool,
    pub services: Vec<Service>,
    pub tasks: Vec<Task>,
    pub display: ProgressDisplay,
    active_nodes: BTreeSet<String>,
    /// The warnings about replicas that have no room.
    warnings: Vec<String>,
    stability: Stability,
    hints: RestartHints,
    images: AwaitedImages,
}

impl<'a> StackProgress<'a> {
    pub(super) fn new(stack: &'a str, is_quiet: bool) -> Self {
        Self { stack, is_quiet, display: ProgressDisplay::new(is_quiet), ..Self::default() }
    }

    pub(super) async fn poll(&mut self, context: &mut Context, awaited: &Awaited<'_>) -> Result<()> {
        let (services, (tasks, active)) =
            tokio::try_join!(services(context, self.stack), tasks_and_active_nodes(context, self.stack))?;
        self.services = services.into_iter().filter_map(|service| awaited.select(service)).collect();
        (self.tasks, self.active_nodes) = (tasks, active);
        self.hints.print(context, &self.tasks).await;
        Ok(())
    }

    pub(super) async fn draw(&mut self, context: &mut Context, awaited: &Awaited<'_>) -> Result<()> {
        self.remove_idle(context).await;
        let (services, tasks, active) = (&self.services, &self.tasks, &self.active_nodes);
        let updated = services.iter().filter(|service| awaited.accepts_waiting_replicas(service));
        self.warnings =
            updated.filter_map(|service| waiting_replicas_warning(service, tasks, active)).collect();
        let mut progress = summary(services, tasks, active, self.warnings.len());
        progress.lines.extend(self.images.lines(context, services, tasks).await);
        self.display.draw(&mut context.console, &progress)?;
        let periods = services.iter().filter(|service| service.job_status.is_none()).map(monitor_period);
        if self.stability.detect_failure(services, &progress) {
            self.display.set_footer(&mut context.console, "verify: Detected task failure")?;
        } else if let Some(remaining) = self.stability.remaining(periods.max().unwrap_or_default())
            && (!remaining.is_zero() || services.iter().any(is_monitored))
        {
            self.display.show_stabilizing(&mut context.console, remaining)?;
        }
        Ok(())
    }

    /// Lets the result name each service that lacks replicas.
    pub(super) fn warn_of_missing_replicas(&mut self) {
        let Self { services, tasks, active_nodes, .. } = self;
        let warning = |service: &Service| {
            let own: Vec<Task> = tasks.iter().filter(|task| task.service_id == service.id).cloned().collect();
            let Progress { overall, is_converged, .. } = service_progress(service, &own, active_nodes, false);
            if is_converged {
                return None;
            }
            let (name, counts) = (&service.spec.name, counts(&overall));
            let warning = waiting_replicas_warning(service, tasks, active_nodes);
            Some(
                warning
                    .unwrap_or_else(|| format!("WARNING: {name}: {counts}; see `drover service why {name}`")),
            )
        };
        self.warnings = services.iter().filter_map(warning).collect();
    }

    /// Leaves out global services for which no node is eligible, since they get no task to wait for.
    pub(super) async fn remove_idle(&mut self, context: &Context) {
        for service in std::mem::take(&mut self.services) {
            if !has_no_eligible_node(context, &service, &self.tasks).await {
                self.services.push(service);
            }
        }
    }

    /// Waits for the ports of new replicas and the copies of images, and reports the success.
    pub(super) async fn finish(&mut self, context: &mut Context, awaited: &Awaited<'_>) -> Result<()> {
        let Self { stack, services, tasks, display, active_nodes, warnings, .. } = self;
        let progress = |tasks: &[Task]| summary(services, tasks, active_nodes, warnings.len());
        let ports = PortWait::new(services, std::mem::take(tasks));
        ports.run(context, display, stack_filter(stack), progress).await?;
        display.show_result(&mut context.console, &format!("Stack {stack}"), warnings)?;
        for service in &self.services {
            warn_of_unavailable_ports(context, service).await;
        }
        let names: Vec<&str> = awaited.0.keys().map(String::as_str).collect();
        wait_for_copies(context, &names, self.is_quiet).await;
        Ok(())
    }
}

/// Returns the part of a summary that follows its label, such as `1 out of 3 tasks`.
fn counts(overall: &str) -> &str {
    overall.split_once(": ").map_or("", |(_, counts)| counts)
}

/// Returns the progress of all services, with one line for each. `waiting_count` of them are updated, and lack only room.
fn summary(services: &[Service], tasks: &[Task], nodes: &BTreeSet<String>, waiting_count: usize) -> Progress {
    let mut lines = Vec::new();
    let mut converged = 0;
    for service in services {
        if let Some(reason) = dependencies::wait_reason(service) {
            lines.push(TaskLine {
                label: service.spec.name.clone(),
                stage: LineStatus::Failing(reason.to_owned()),
            });
            continue;
        }
        let service_tasks: Vec<Task> =
            tasks.iter().filter(|task| task.service_id == service.id).cloned().collect();
        let Progress { overall, lines: of_tasks, is_converged, .. } =
            service_progress(service, &service_tasks, nodes, false);
        // The old tasks may be stable, but the deployment fails once the rollback is complete.
        let is_converged = is_converged && !is_rolling_back(service);
        converged += usize::from(is_converged);
        let is_running =
            |stage: &LineStatus| matches!(stage, LineStatus::InState(state) if state == "running");
        let failing_line = of_tasks.iter().find(|line| matches!(line.stage, LineStatus::Failing(_)));
        let unfinished_line = failing_line.or_else(|| of_tasks.iter().find(|line| !is_running(&line.stage)));
        let stage = match unfinished_line {
            Some(line) if !is_converged => line.stage.clone(),
            _ if is_converged && service.job_status.is_some() => LineStatus::InState("complete".into()),
            _ => LineStatus::InState(if is_converged { "running" } else { "starting" }.into()),
        };
        lines.push(TaskLine { label: format!("{}: {}", service.spec.name, counts(&overall)), stage });
    }
    Progress {
        overall: format!("overall progress: {converged} out of {} services", services.len()),
        lines,
        is_converged: converged + waiting_count == services.len(),
        failure: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::converge::check_update_failure;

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
    fn only_a_rollback_that_began_before_the_deployment_is_no_failure() {
        let service = |state: &str, year: u32| -> Service {
            let status = serde_json::json!({"State": state, "StartedAt": format!("{year}-01-01T00:00:00Z")});
            serde_json::from_value(serde_json::json!({"UpdateStatus": status})).unwrap()
        };
        for (before, after, year, is_ok) in [
            ("rollback_started", "rollback_completed", 2020, true),
            ("rollback_started", "rollback_completed", 2021, false),
            ("rollback_started", "rollback_paused", 2020, false),
            ("updating", "rollback_completed", 2020, false),
        ] {
            let earlier = service(before, 2020);
            let awaited = Awaited([(String::new(), Expectation::Deployed { before: Some(&earlier) })].into());

            let selected = awaited.select(service(after, year)).unwrap();

            assert_eq!(check_update_failure(&selected).is_ok(), is_ok, "{before} {after} {year}");
        }
    }
}
