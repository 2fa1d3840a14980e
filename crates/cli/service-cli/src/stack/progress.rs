//! The display of the progress that the managers report for the services of a stack.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use client::{Context, Route, percent_encode};
use engine_json::{ProgressPhase, Service, ServiceProgress, TaskProgress, Time};

use super::restart_hint::RestartHints;
use super::stack_filter;
use crate::service::converge::image::wait_for_copies;
use crate::service::converge::{ProgressDisplay, display, poll, print_warnings};

/// The polling interval.
pub(super) const POLL: Duration = Duration::from_millis(200);

pub(super) async fn services(context: &Context, stack: &str) -> Result<Vec<Service>> {
    Ok(poll::retry(|| context.engine.get(Route::new("/services").with_filters(&stack_filter(stack)))).await?)
}

/// Returns the reports on the named services; none if the daemon lacks the route, since the outcome is that of the release.
async fn fetch(
    context: &Context,
    stack: &str,
    names: &BTreeSet<String>,
    since: Time,
) -> Result<Vec<ServiceProgress>> {
    let path = format!("/drover/stacks/{}/progress", percent_encode(stack));
    let route = || Route::new(path.clone()).with("since", since.to_string());
    match poll::retry(|| context.engine.get::<Vec<ServiceProgress>>(route())).await {
        Err(error) if poll::is_refused(&error) => Ok(Vec::new()),
        result => Ok(result?.into_iter().filter(|service| names.contains(&service.name)).collect()),
    }
}

/// Returns those of the named services that are no jobs, and lack replicas or have an unfinished update.
pub(super) async fn unfinished_by_name(
    context: &Context,
    stack: &str,
    names: &BTreeSet<String>,
) -> Result<Vec<String>> {
    let mut services = fetch(context, stack, names, context.console.now()).await?;
    services.retain(|it| !it.is_job && (it.done < it.wanted || it.has_unfinished_update));
    Ok(services.into_iter().map(|service| service.name).collect())
}

/// The awaited services of a release as of the last poll, and their display.
#[derive(Default)]
pub(super) struct StackProgress<'a> {
    stack: &'a str,
    is_quiet: bool,
    /// The names of the services for which the command waits.
    pub awaited: BTreeSet<String>,
    pub services: Vec<ServiceProgress>,
    pub display: ProgressDisplay,
    hints: RestartHints,
}

impl<'a> StackProgress<'a> {
    pub(super) fn new(stack: &'a str, is_quiet: bool) -> Self {
        Self { stack, is_quiet, display: ProgressDisplay::new(is_quiet), ..Self::default() }
    }

    /// Reads the progress of a release that was created at the time `since`.
    pub(super) async fn poll(&mut self, context: &mut Context, since: Time) -> Result<()> {
        let (services, tasks) = tokio::join!(
            fetch(context, self.stack, &self.awaited, since),
            poll::current_tasks(context, stack_filter(self.stack))
        );
        self.services = services?;
        self.hints.print(context, &tasks?).await;
        Ok(())
    }

    pub(super) fn is_in(&self, phase: ProgressPhase) -> bool {
        self.services.iter().any(|service| service.phase == phase)
    }

    pub(super) fn draw(&mut self, context: &mut Context) -> Result<()> {
        let converged = self.services.iter().filter(|service| has_converged(service)).count();
        let overall = format!("overall progress: {converged} out of {} services", self.services.len());
        let lines: Vec<TaskProgress> = self.services.iter().map(line).collect();
        self.display.draw(&mut context.console, &overall, &lines)?;
        self.display.show_status(&mut context.console, &self.services)
    }

    /// Waits for the ports of new replicas and the copies of images, and reports the success.
    pub(super) async fn finish(&mut self, context: &mut Context, since: Time) -> Result<()> {
        while self.is_in(ProgressPhase::AwaitingPorts) {
            self.draw(context)?;
            tokio::time::sleep(POLL).await;
            self.poll(context, since).await?;
        }
        // Such an update is that of another command.
        self.services.retain(|service| !service.has_unfinished_update);
        let lacks_replicas = self.services.iter().any(|it| !it.is_job && it.done < it.wanted);
        let result = if lacks_replicas { "updated, with waiting replicas" } else { "converged" };
        self.display.set_footer(&mut context.console, &format!("verify: Stack {} {result}", self.stack))?;
        self.services.iter().for_each(|service| print_warnings(context, service));
        let names: Vec<&str> = self.awaited.iter().map(String::as_str).collect();
        wait_for_copies(context, &names, self.is_quiet).await;
        Ok(())
    }
}

fn has_converged(service: &ServiceProgress) -> bool {
    matches!(
        service.phase,
        ProgressPhase::Verifying | ProgressPhase::AwaitingPorts | ProgressPhase::Succeeded
    )
}

/// Returns one line for a service, with the task that holds it up.
fn line(service: &ServiceProgress) -> TaskProgress {
    if service.phase == ProgressPhase::Waiting {
        let error = service.message.clone();
        return TaskProgress { label: service.name.clone(), state: String::new(), error };
    }
    let label = format!("{}: {}", service.name, display::counts(service));
    let in_state =
        |state: &str| TaskProgress { label: label.clone(), state: state.into(), error: String::new() };
    if has_converged(service) {
        return in_state(if service.is_job { "complete" } else { "running" });
    }
    let failing = service.tasks.iter().find(|task| !task.error.is_empty());
    match failing.or_else(|| service.tasks.iter().find(|task| task.state != "running")) {
        Some(task) => TaskProgress { label: label.clone(), ..task.clone() },
        None => in_state("starting"),
    }
}
