//! The loop of `switch` and `revert`: observes both clusters, and takes the next step.

mod binding;
mod disk_space;
pub mod monitor;
pub mod observation;
mod service;
pub mod step;
mod volume;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Args;
use client::{Context, EngineClient};
use format::escape;
use swarm_import::view::View;
use swarm_import::{Group, Plan, Volume};

use crate::source::SourceArguments;
use observation::{Observation, ServiceState};
use step::{Step, TransferMode};

const POLL: Duration = Duration::from_millis(100);
/// The number of nodes that are asked at once, and of volumes that move at once.
const CONCURRENT_REQUESTS: usize = 16;
/// The time for which failed observations are repeated. It covers an election, and a restart of a daemon.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);
const ADVICE_TIMEOUT: Duration = Duration::from_secs(10);

/// The arguments that `switch` and `revert` share.
#[derive(Debug, Args)]
pub struct TransferArguments {
    /// Name of a group, or of one of its stacks or services
    #[arg(value_name = "GROUP")]
    pub group: String,
    /// Maximum time to wait for tasks to stop, and again for tasks to start
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = format::duration::parse_unsigned)]
    timeout: Duration,
    /// Has no effect: a risk that is not accepted always blocks
    #[arg(long = "refuse-risks", hide = true)]
    _refuse_risks: bool,
    #[command(flatten)]
    pub source: SourceArguments,
}

/// A switch or a revert of a group.
pub struct Transfer<'a> {
    pub group: &'a Group,
    /// The stack or service that the user has named.
    requested: String,
    docker: &'a EngineClient,
    plan: &'a Plan,
    transfer_mode: TransferMode,
    timeout: Duration,
}

/// The time and the last message of a wait.
struct Wait {
    since: Instant,
    message: String,
}

impl Wait {
    fn new() -> Self {
        Self { since: Instant::now(), message: String::new() }
    }

    async fn pause(&mut self, context: &mut Context, message: String, timeout: Duration) -> Result<()> {
        ensure!(self.since.elapsed() < timeout, "timed out waiting for {message}");
        if message != self.message {
            report(context, &format!("Waiting for {message}"));
            self.message = message;
        }
        tokio::time::sleep(POLL).await;
        Ok(())
    }
}

/// Prints progress. A closed terminal or pipe must not leave a group stopped.
pub fn report(context: &mut Context, line: &str) {
    let _ = context.console.write_line(&escape::line(line));
}

pub fn warn(context: &mut Context, warning: &str) {
    context.console.write_error_line(&format!("warning: {}", escape::line(warning)));
}

fn awaited_start(state: &ServiceState, cluster: &str) -> String {
    let error = state.error().map(|error| format!(": {error}")).unwrap_or_default();
    format!("{} to start in {cluster}{error}", state.spec().spec_view().name())
}

impl<'a> Transfer<'a> {
    pub fn new(
        docker: &'a EngineClient,
        plan: &'a Plan,
        transfer_mode: TransferMode,
        arguments: &TransferArguments,
    ) -> Result<Self> {
        let name = &arguments.group;
        let group = (plan.group(name)).with_context(|| {
            format!("the swarm has no stack or service {name}: see `drover swarm import plan`")
        })?;
        ensure!(
            plan.nodes.iter().any(|node| node.dockerd.is_some()),
            "no node of the swarm is in this cluster: check DROVER_HOST and DOCKER_HOST"
        );
        Ok(Self { group, requested: name.clone(), docker, plan, transfer_mode, timeout: arguments.timeout })
    }

    /// Takes all steps, given the services that were checked, and the result of [`Self::movable_volumes`].
    pub async fn run(
        &self,
        context: &mut Context,
        checked: &[Observation<'_>],
        volumes: &[Volume],
    ) -> Result<()> {
        let Err(error) = self.take_steps(context, checked, volumes).await else { return Ok(()) };
        bail!("{error:#}\n{}", self.advice(&context.engine).await)
    }

    /// Returns where the group runs after an error, and how to continue.
    async fn advice(&self, drover: &EngineClient) -> String {
        let [switch, revert] =
            ["switch", "revert"].map(|verb| format!("`drover swarm import {verb} {}`", self.group.name));
        if self.transfer_mode == TransferMode::Overlap
            && let Ok(Ok(services)) = tokio::time::timeout(ADVICE_TIMEOUT, self.observe(drover)).await
            && services.iter().all(|service| service.record.is_none())
        {
            if services.iter().all(|service| service.drover.service.is_null()) {
                return "The group still runs in Swarm, which gets all requests".to_owned();
            }
            return format!(
                "The group still runs in Swarm. Drover keeps its copy, and any redirected port: repeat the command to \
                 continue, or remove the copy with {revert}"
            );
        }
        format!("The group may be unavailable. {switch} runs it in Drover, {revert} in Swarm")
    }

    async fn take_steps(
        &self,
        context: &mut Context,
        checked: &[Observation<'_>],
        volumes: &[Volume],
    ) -> Result<()> {
        let (mut has_moved_volumes, mut last_step, mut wait) = (false, None, Wait::new());
        loop {
            let mut services = self.observe_with_retries(context).await?;
            let statuses: Vec<_> = services.iter().map(Observation::status).collect();
            let Some(step) = step::next(self.transfer_mode, &statuses, has_moved_volumes) else { break };
            if last_step.replace(step) != Some(step) {
                wait = Wait::new();
            }
            if self.transfer_mode != TransferMode::Revert {
                services
                    .iter()
                    .zip(checked)
                    .try_for_each(|(service, checked)| service.check_unchanged(checked))?;
            }
            services.retain(|service| service.status().needs(step));
            // Stateful services stop last and start first, so that their outage does not grow with the group.
            let is_stop = matches!(step, Step::StopInSwarm | Step::RemoveFromDrover);
            let (stateful, others): (Vec<_>, Vec<_>) =
                services.into_iter().partition(|service| self.has_bound_volume(service));
            let services: Vec<_> =
                if is_stop { [others, stateful] } else { [stateful, others] }.into_iter().flatten().collect();
            if let Some(awaited) = self.take_step(context, step, &services, volumes).await? {
                wait.pause(context, awaited, self.timeout).await?;
            }
            has_moved_volumes |= step == Step::MoveVolumes;
        }
        if self.transfer_mode == TransferMode::Switch {
            self.await_stable(context).await?;
        }
        Ok(())
    }

    /// Takes a step for the services that need it. Returns what it waits for.
    async fn take_step(
        &self,
        context: &mut Context,
        step: Step,
        services: &[Observation<'a>],
        volumes: &[Volume],
    ) -> Result<Option<String>> {
        let first = &services[0];
        match step {
            Step::AwaitSwarmStop => return Ok(Some(format!("{} to stop in Swarm", first.planned.name))),
            Step::AwaitDroverStart => return Ok(Some(awaited_start(&first.drover, "Drover"))),
            Step::AwaitDroverStop => return Ok(Some("the tasks in Drover to stop".to_owned())),
            Step::StartInSwarm => return self.start_in_swarm(context, services).await,
            Step::StopInSwarm => self.stop_in_swarm(context, services).await?,
            Step::MoveVolumes => self.move_volumes(context, volumes).await?,
            Step::CreateInDrover => service::create_in_drover(context, services).await?,
            Step::RemoveFromDrover => service::remove_from_drover(context, services).await?,
        }
        Ok(None)
    }

    /// Waits until Swarm runs the tasks that the records of an earlier observation count.
    pub async fn await_swarm_start(&self, context: &mut Context, before: &[Observation<'a>]) -> Result<()> {
        let mut wait = Wait::new();
        loop {
            let services = self.observe_with_retries(context).await?;
            let starting = services.iter().zip(before).find(|(service, before)| {
                before.record.as_ref().is_some_and(|record| !record.is_restored(service.swarm.counts()))
            });
            let Some((service, _)) = starting else { return Ok(()) };
            wait.pause(context, awaited_start(&service.swarm, "Swarm"), self.timeout).await?;
        }
    }

    /// Reports the end of the command. It has not waited for tasks that did not run before.
    pub async fn report_result(&self, context: &mut Context) -> Result<()> {
        let is_revert = self.transfer_mode == TransferMode::Revert;
        let (cluster, client) = if is_revert { ("Swarm", "docker") } else { ("Drover", "drover") };
        let mut verb = "runs";
        for service in self.observe_with_retries(context).await? {
            let (name, state) =
                (&service.planned.name, if is_revert { &service.swarm } else { &service.drover });
            if state.lacks_tasks() {
                warn(context, &format!("not all tasks of {name} run yet: see `{client} service ps {name}`"));
                verb = "is";
            }
        }
        let mut line = format!("{} {verb} in {cluster}", self.group.name);
        if self.requested != self.group.name {
            line = format!("Group {line}, including {}", self.requested);
        }
        report(context, &line);
        Ok(())
    }

    async fn observe_with_retries(&self, context: &mut Context) -> Result<Vec<Observation<'a>>> {
        let mut wait = Wait::new();
        loop {
            let error = match tokio::time::timeout(OUTAGE_TIMEOUT, self.observe(&context.engine)).await {
                Ok(Ok(services)) => return Ok(services),
                Ok(Err(error)) => error,
                Err(elapsed) => elapsed.into(),
            };
            wait.pause(context, format!("the state of both clusters: {error:#}"), OUTAGE_TIMEOUT).await?;
        }
    }

    fn drover_node(&self, swarm_id: &str) -> Result<&'a str> {
        self.plan
            .node(swarm_id)
            .filter(|node| node.dockerd.is_some())
            .and_then(|node| node.id.as_deref())
            .with_context(|| {
                format!(
                    "node {} is not in both clusters, or one of its daemons does not answer",
                    self.plan.hostname(swarm_id)
                )
            })
    }
}
