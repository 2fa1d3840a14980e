//! Waits for a service to converge, and displays the progress.

pub(crate) mod dependencies;
mod display;
pub(crate) mod failure;
pub(crate) mod image;
pub(crate) mod last_output;
pub(crate) mod poll;
pub(crate) mod readiness;
pub(crate) mod remedies;

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use client::{Context, ExitError, Route};
use engine_json::{Explanation, Finding, Replicated, Service, Task, UpdateConfig};

use super::ConvergeOptions;
use super::progress::{Progress, service_progress, waiting_replicas_warning};
pub(crate) use display::ProgressDisplay;
use failure::{Failure, Failures};
use readiness::PortWait;

/// The polling interval: half of Docker's, because tasks start within milliseconds.
const POLL: Duration = Duration::from_millis(100);

/// The state of a finding by which the daemon says that a global service gets no task.
const NO_ELIGIBLE_NODE: &str = "no eligible node";

/// The state of a service update, as the daemon reports it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum UpdateState {
    InProgress,
    RollingBack,
    Completed,
}

/// The spec that the user waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TargetSpec<'a> {
    /// The submitted one, so that a rollback is a failure.
    New,
    Previous,
    /// The one in effect while an update waits for dependencies.
    Running,
    /// Any, in the slots other than these. Those may fail because of an unfinished update.
    AddedTo(&'a BTreeSet<u32>),
}

/// Whether a command waits for replicas that have no room. None does after a completed update or rollback.
#[derive(Clone, Copy)]
pub(super) enum WaitingReplicas<'a> {
    Awaited,
    /// Only if the service has more replicas than in this earlier state.
    AwaitedIfAdded(&'a Service),
}

impl WaitingReplicas<'_> {
    fn are_accepted(self, service: &Service) -> bool {
        is_completed(service)
            || match self {
                Self::Awaited => false,
                Self::AwaitedIfAdded(before) => {
                    service.update_status.is_none() && !has_added_replicas(before, service)
                }
            }
    }
}

/// Waits until all tasks run and have been stable for the monitor period of the service's update settings, or until the
/// user interrupts it.
pub(super) async fn wait(context: &mut Context, name: &str, options: &ConvergeOptions) -> Result<()> {
    wait_for(context, name, options, TargetSpec::New, WaitingReplicas::Awaited).await
}

/// Waits like [`wait`] for a rollback that the user has requested.
pub(super) async fn wait_for_rollback(
    context: &mut Context,
    name: &str,
    options: &ConvergeOptions,
) -> Result<()> {
    wait_for(context, name, options, TargetSpec::Previous, WaitingReplicas::Awaited).await
}

/// Waits like [`wait`] after a change of the service `before`. Scaling leaves an unfinished update or rollback as it is.
pub(super) async fn wait_after_change(
    context: &mut Context,
    name: &str,
    before: &Service,
    options: &ConvergeOptions,
    replicas: WaitingReplicas<'_>,
) -> Result<()> {
    if !is_paused(before) && !is_rolling_back(before) && before.pending_update.is_none() {
        return wait_for(context, name, options, TargetSpec::New, replicas).await;
    }
    let after = poll::service(context, name).await?;
    let is_kept = has_same_update(before, &after);
    if before.pending_update.is_some() {
        // Repeating an update that is still pending must not count as its success.
        return match is_kept && after.spec != before.spec {
            true => wait_for_running_version(context, &after, options, replicas).await,
            false => wait_for(context, name, options, TargetSpec::New, replicas).await,
        };
    }
    if !is_kept {
        return wait_for(context, name, options, TargetSpec::New, replicas).await;
    }
    check_update_failure(before).or_else(|error| {
        bail!(
            "{error}\nThe change is applied, but scaling resumes nothing: deploy a version that works, or resume with \
             `drover service update {name}`"
        )
    })?;
    wait_for_rollback(context, name, options).await
}

/// Waits for the replicas of a service that was scaled while its update is pending.
pub(super) async fn wait_for_running_version(
    context: &mut Context,
    service: &Service,
    options: &ConvergeOptions,
    replicas: WaitingReplicas<'_>,
) -> Result<()> {
    let (name, reason) = (&service.spec.name, dependencies::wait_reason(service).unwrap_or_default());
    context.console.write_error_line(&format!("WARNING: {name} still runs its previous version: {reason}"));
    wait_for(context, name, options, TargetSpec::Running, replicas).await
}

/// Returns the slots of a service whose update is running or paused; `None` for any other service.
pub(super) async fn slots_under_update(
    context: &Context,
    service: &Service,
) -> Result<Option<BTreeSet<u32>>> {
    let is_updating = service.update_status.as_ref().is_some_and(|status| status.state == "updating");
    if service.pending_update.is_some() || !is_updating && !is_paused(service) {
        return Ok(None);
    }
    let tasks = poll::tasks(context, poll::service_filter(service)).await?;
    Ok(Some(super::progress::slots(service, &tasks).into_keys().map(|(slot, _node)| slot).collect()))
}

/// Waits for the replicas that a scaling has added to these slots, whatever becomes of the update of their service.
pub(super) async fn wait_for_added_replicas(
    context: &mut Context,
    service: &Service,
    options: &ConvergeOptions,
    slots: &BTreeSet<u32>,
) -> Result<()> {
    let name = &service.spec.name;
    let status = service.update_status.as_ref().map_or("", |status| &status.message);
    context.console.write_error_line(&format!("WARNING: {name}: {status}; see `drover service why {name}`"));
    wait_for(context, name, options, TargetSpec::AddedTo(slots), WaitingReplicas::Awaited).await
}

async fn wait_for(
    context: &mut Context,
    name: &str,
    options: &ConvergeOptions,
    target: TargetSpec<'_>,
    replicas: WaitingReplicas<'_>,
) -> Result<()> {
    let status_command = format!("drover service ps {name}");
    until_interrupted(context, &status_command, tokio::signal::ctrl_c(), async |context| {
        until_converged(context, name, options.quiet, target, replicas).await?;
        image::wait_for_copies(context, &[name], options.quiet).await;
        Ok(())
    })
    .await
}

/// Waits with `wait` until the user interrupts it, even during a request. The operation continues in the cluster, where
/// `status_command` shows it. Its result is unknown, so an interruption is an error.
pub async fn until_interrupted(
    context: &mut Context,
    status_command: &str,
    interrupt: impl Future<Output = io::Result<()>>,
    wait: impl AsyncFnOnce(&mut Context) -> Result<()>,
) -> Result<()> {
    tokio::select! {
        result = wait(context) => return result,
        Ok(()) = interrupt => {}
    }
    let message = format!("\nOperation continuing in background.\nUse `{status_command}` to check progress.");
    Err(ExitError { code: ExitError::INTERRUPTED, message }.into())
}

async fn until_converged(
    context: &mut Context,
    name: &str,
    is_quiet: bool,
    target: TargetSpec<'_>,
    replicas: WaitingReplicas<'_>,
) -> Result<()> {
    let mut display = ProgressDisplay::new(is_quiet);
    let mut stability = Stability::default();
    let mut failures = Failures::default();
    let mut images = image::AwaitedImages::default();
    let mut remedies = remedies::Remedies::new();
    let remedy = format!("`drover service why {name}` has the reasons, and a corrected update takes over");
    loop {
        let (service, tasks) = fetch_target(context, name, target).await?;
        dependencies::check(context, std::slice::from_ref(&service), &mut failures).await?;
        if service.schedule_status.is_some() && service.pending_update.is_none() {
            return display.set_footer(&mut context.console, "job scheduled");
        }
        let monitor = monitor_period(&service);
        let is_verified = stability.remaining(monitor) == Some(Duration::ZERO);
        let is_done = match update_state(&service, target) {
            Err(error) => bail!("{error}; {}", report_failed_update(context, &service, name).await),
            Ok(UpdateState::Completed) => is_verified || stability.since.is_none(),
            Ok(UpdateState::InProgress) => is_verified && !is_monitored(&service),
            // The old tasks may be stable, but the outcome is that of the rollback.
            Ok(UpdateState::RollingBack) => false,
        };
        let nodes = poll::active_nodes(context).await?;
        let waiting =
            waiting_replicas_warning(&service, &tasks, &nodes).filter(|_| replicas.are_accepted(&service));
        if is_done {
            let progress = |tasks: &[Task]| service_progress(&service, tasks, &nodes, false);
            let ports = PortWait::new(std::slice::from_ref(&service), tasks);
            ports.run(context, &mut display, poll::service_filter(&service), progress).await?;
            let warnings = Vec::from_iter(waiting);
            display.show_result(&mut context.console, &format!("Service {name}"), &warnings)?;
            super::verdict::print(context, &service);
            warn_of_unavailable_ports(context, &service).await;
            return Ok(());
        }

        if has_no_eligible_node(context, &service, &tasks).await {
            if service.job_status.is_some() {
                bail!("job {name} cannot run: no node is eligible; see `drover service why {name}`");
            }
            let footer = format!("verify: Service {name} has no eligible node; see `drover service why`");
            return display.set_footer(&mut context.console, &footer);
        }
        let mut progress = service_progress(&service, &tasks, &nodes, is_rolling_back(&service));
        progress.is_converged |= waiting.is_some();
        progress.lines.extend(images.lines(context, std::slice::from_ref(&service), &tasks).await);
        display.draw(&mut context.console, &progress)?;
        if progress.is_converged && service.job_status.is_some() {
            return display.set_footer(&mut context.console, "job complete");
        }
        if let Some(failure) = &progress.failure {
            last_output::print_cause(context, &service).await;
            bail!("job {name} cannot complete: {failure}");
        }
        if let Some(failure) = failures.record(&service, &tasks)
            && !progress.is_converged
            && ends_waiting(&failure, &service, target)
        {
            last_output::print(context, &service.spec.name, failure.task).await;
            bail!(failure.describe(&service));
        }
        if stability.detect_failure(std::slice::from_ref(&service), &progress) {
            display.set_footer(&mut context.console, "verify: Detected task failure")?;
        } else if let Some(remaining) = stability.remaining(monitor) {
            display.show_stabilizing(&mut context.console, remaining)?;
        }
        remedies.print_if_due(context, &mut display, (&[service], &tasks), &remedy).await?;
        tokio::time::sleep(POLL).await;
    }
}

/// Prints the cause of a failed update, and returns the next steps.
async fn report_failed_update(context: &mut Context, service: &Service, name: &str) -> String {
    last_output::print_cause(context, service).await;
    super::verdict::print(context, service);
    format!("see `drover service why {name}`{}", remedies::after_failure(context, service).await)
}

/// Returns a service and the tasks that count for the awaited spec.
async fn fetch_target(context: &Context, name: &str, target: TargetSpec<'_>) -> Result<(Service, Vec<Task>)> {
    let service = poll::service(context, name).await?;
    let filters = poll::service_filter(&service);
    Ok(match target {
        TargetSpec::New | TargetSpec::Previous => (service, poll::current_tasks(context, filters).await?),
        TargetSpec::Running => (
            Service { pending_update: None, update_status: None, ..service },
            poll::tasks(context, filters).await?,
        ),
        TargetSpec::AddedTo(slots) => {
            let mut tasks = poll::tasks(context, filters).await?;
            tasks.retain(|task| !slots.contains(&task.slot));
            let mut service = Service { pending_update: None, update_status: None, verdict: None, ..service };
            if let Some(Replicated { replicas: Some(count) }) = &mut service.spec.mode.replicated {
                *count = count.saturating_sub(slots.len() as u64);
            }
            (service, tasks)
        }
    })
}

/// Returns `true` if the failure of one slot fails a command on a service. As in Docker, a new spec is awaited as long
/// as its tasks are retried. Jobs and updates have an outcome of their own.
fn ends_waiting(failure: &Failure<'_>, service: &Service, target: TargetSpec<'_>) -> bool {
    match failure.is_retried {
        true => matches!(target, TargetSpec::Previous | TargetSpec::AddedTo(_)),
        false => {
            service.job_status.is_none()
                && service.update_status.as_ref().is_none_or(|status| status.state != "updating")
        }
    }
}

/// Tracks for how long services have been converged.
#[derive(Default)]
pub(crate) struct Stability {
    since: Option<Instant>,
    replicas: Vec<Option<Replicated>>,
}

impl Stability {
    /// Records a poll. Returns `true` if the services have ceased to be converged without having been scaled.
    pub(crate) fn detect_failure(&mut self, services: &[Service], progress: &Progress) -> bool {
        let replicas: Vec<_> = services.iter().map(|service| service.spec.mode.replicated).collect();
        if !progress.is_converged {
            return self.since.take().is_some() && self.replicas == replicas;
        }
        self.since.get_or_insert_with(Instant::now);
        self.replicas = replicas;
        false
    }

    /// Returns the rest of the monitor period, or `None` if the services have not converged.
    pub(crate) fn remaining(&self, monitor: Duration) -> Option<Duration> {
        self.since.map(|since| monitor.saturating_sub(since.elapsed()))
    }
}

/// Warns of the nodes that cannot listen on a published port of a service, which its tasks do not show.
pub(crate) async fn warn_of_unavailable_ports(context: &mut Context, service: &Service) {
    const STATE: &str = "port unavailable";
    if service.spec.endpoint_spec.as_ref().is_none_or(|endpoint| endpoint.ports.is_empty()) {
        return;
    }
    let (name, findings) = (&service.spec.name, explain(context, service).await);
    for node in findings.iter().filter(|finding| finding.state == STATE).flat_map(|finding| &finding.nodes) {
        let warning = format!("WARNING: {name}: node {} {}; {}", node.name, node.reason, node.help);
        context.console.write_error_line(&warning);
    }
}

/// Returns `true` if a service is global, and gets no task because no node is eligible. The daemon has given the reasons
/// as a warning when the service was created or updated.
pub(crate) async fn has_no_eligible_node(context: &Context, service: &Service, tasks: &[Task]) -> bool {
    let is_global = service.spec.mode.global.is_some() || service.spec.mode.global_job.is_some();
    let is_desired = |task: &Task| !matches!(task.desired_state.as_str(), "shutdown" | "remove");
    is_global
        && service.schedule_status.is_none()
        && service.pending_update.is_none()
        && !tasks.iter().any(|task| task.service_id == service.id && is_desired(task))
        && explain(context, service).await.iter().any(|finding| finding.state == NO_ELIGIBLE_NODE)
}

/// Returns the daemon's findings about a service; none if it fails, since Docker's daemon lacks the route.
async fn explain(context: &Context, service: &Service) -> Vec<Finding> {
    let route = Route::new(format!("/drover/services/{}/why", service.id));
    context.engine.get::<Explanation>(route).await.map(|explanation| explanation.findings).unwrap_or_default()
}

/// Joins the state of a service and its reason, which may begin with the same words.
pub(crate) fn with_reason(subject: &str, reason: &str) -> String {
    match subject.strip_prefix("service ").and_then(|state| reason.strip_prefix(state)) {
        Some(rest) => format!("{subject}{rest}"),
        None => format!("{subject}: {reason}"),
    }
}

fn update_state(service: &Service, target: TargetSpec<'_>) -> Result<UpdateState> {
    let Some(status) = &service.update_status else { return Ok(UpdateState::InProgress) };
    match status.state.as_str() {
        "completed" => Ok(UpdateState::Completed),
        "paused" => bail!(with_reason("service update paused", &status.message)),
        "rollback_paused" => bail!(with_reason("service rollback paused", &status.message)),
        // Managers do not wait for replicas that a rollback only adds.
        "rollback_completed" if target == TargetSpec::Previous => Ok(UpdateState::InProgress),
        "rollback_completed" => bail!("service rolled back: {}", status.message),
        "rollback_started" => Ok(UpdateState::RollingBack),
        _ => Ok(UpdateState::InProgress),
    }
}

/// Returns an error if the last update or rollback of a service failed.
pub(crate) fn check_update_failure(service: &Service) -> Result<()> {
    update_state(service, TargetSpec::New).map(drop)
}

/// Returns `true` if the update or rollback of a service has completed.
pub(crate) fn is_completed(service: &Service) -> bool {
    let state = service.update_status.as_ref().map(|status| status.state.as_str());
    matches!(state, Some("completed" | "rollback_completed"))
}

/// Returns `true` if the update or rollback of a service is paused.
pub(super) fn is_paused(service: &Service) -> bool {
    service
        .update_status
        .as_ref()
        .is_some_and(|status| matches!(status.state.as_str(), "paused" | "rollback_paused"))
}

/// Returns `true` if the managers have yet to confirm an update. Only they know whether the statuses of its tasks are
/// current. An update that outlasts the monitor period by its `delay` is not awaited, as in Docker.
pub(crate) fn is_monitored(service: &Service) -> bool {
    let delay = service.spec.update_config.as_ref().map_or(0, |config| config.delay);
    service.update_status.as_ref().is_some_and(|status| status.state == "updating")
        && (Duration::from_nanos(delay.unsigned_abs()) < monitor_period(service)
            || service.verdict.as_ref().is_some_and(|verdict| verdict.is_pending()))
}

/// Returns `true` if a service is returning to its previous spec.
pub(crate) fn is_rolling_back(service: &Service) -> bool {
    update_state(service, TargetSpec::New).is_ok_and(|state| state == UpdateState::RollingBack)
}

/// Returns `true` if the last change of a service is a rollback, in any state.
pub(crate) fn has_rollback(service: &Service) -> bool {
    service.update_status.as_ref().is_some_and(|status| status.state.starts_with("rollback_"))
}

/// Returns `true` if the statuses of both describe the same update or rollback.
pub(crate) fn has_same_update(before: &Service, after: &Service) -> bool {
    let started_at = |service: &Service| service.update_status.as_ref().and_then(|status| status.started_at);
    started_at(before).is_some() && started_at(before) == started_at(after)
}

/// Returns `true` if a change has raised the number of replicas.
pub(crate) fn has_added_replicas(before: &Service, after: &Service) -> bool {
    let replicas = |service: &Service| service.spec.mode.replicated?.replicas;
    replicas(after) > replicas(before)
}

/// Returns the monitor period of a service: the time for which its tasks must stay up.
pub(crate) fn monitor_period(service: &Service) -> Duration {
    let configured =
        service.spec.update_config.as_ref().map(|config| config.monitor).filter(|monitor| *monitor != 0);
    Duration::from_nanos(configured.unwrap_or(UpdateConfig::MONITOR_DEFAULT).unsigned_abs())
}

#[cfg(test)]
mod tests;
