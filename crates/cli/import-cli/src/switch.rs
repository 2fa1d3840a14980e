//! `swarm import switch`

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use client::Context;
use swarm_import::task::TaskState;
use swarm_import::view::View;
use swarm_import::{Finding, Group, Options, Plan, Risk};

use crate::lock::Lock;
use crate::source::Source;
use crate::transfer::observation::Observation;
use crate::transfer::step::{InSwarm, Step, TransferMode};
use crate::transfer::{Transfer, TransferArguments, report};
use crate::{plan, prepare};

/// The number of plans after which a switch gives up on a group that keeps changing.
const PLANS_MAX: u32 = 30;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Arguments of `swarm import switch`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Start the group here before it stops in Swarm, so that no request fails; for groups without volumes
    #[arg(long)]
    overlap: bool,
    /// Also create the jobs that have completed, which runs them again
    #[arg(long)]
    completed_jobs: bool,
    /// Switch despite these risks that `plan` shows, separated by commas
    #[arg(long, value_name = "RISK", value_delimiter = ',', value_parser = risk_parser(), hide_possible_values = true)]
    accept_risk: Vec<Risk>,
    #[command(flatten)]
    transfer: TransferArguments,
}

pub(crate) fn risk_parser() -> impl TypedValueParser<Value = Risk> {
    PossibleValuesParser::new(Risk::ALL.map(Risk::as_str)).try_map(|name| name.parse::<Risk>())
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let source = Source::open(&arguments.transfer.source).await?;
    let docker = source.require_docker()?;
    let lock = Lock::acquire(docker).await?;
    let result = switch(context, &source, &arguments).await;
    lock.release(docker).await;
    result
}

async fn switch(context: &mut Context, source: &Source, arguments: &Arguments) -> Result<()> {
    let options = Options { completed_jobs: arguments.completed_jobs };
    let transfer_mode = if arguments.overlap { TransferMode::Overlap } else { TransferMode::Switch };
    let mut prepared = None;
    // Copying images may take minutes, in which Swarm can move tasks or be deployed to.
    retry_while_changing(&arguments.transfer.group, async || {
        let state = source.read().await?;
        let mut plan = plan::load(context, &state, options).await?;
        store_acceptances(&mut plan, &arguments.accept_risk);
        let transfer = Transfer::new(source.require_docker()?, &plan, transfer_mode, &arguments.transfer)?;
        let group = transfer.group;
        if arguments.overlap {
            check_overlap(group)?;
        }
        let services = transfer.observe(&context.engine).await?;
        let is_planned = |service: &Observation| {
            let version = service.swarm.service.object_view().version().index();
            state.services.iter().any(|it| it.id == service.planned.swarm_id && version == it.version)
        };
        if let Some(service) = services.iter().find(|service| !is_planned(service)) {
            report(context, &format!("{} has changed in Swarm: planning again", service.planned.name));
            tokio::time::sleep(RETRY_DELAY).await;
            return Ok(ControlFlow::Continue(()));
        }
        services.iter().try_for_each(check_no_running_job)?;
        let is_complete = |service: &Observation| {
            !service.status().needs(Step::StopInSwarm)
                && (service.planned.is_skipped || !service.drover.service.is_null())
        };
        if services.iter().all(is_complete) {
            // A job needs no stop, but may have another spec by now.
            check_risks(group, &arguments.accept_risk)?;
        } else {
            prepare::check_not_refused(group)?;
            check_risks(group, &arguments.accept_risk)?;
            let members = state
                .services
                .iter()
                .filter(|stored| group.services.iter().any(|own| own.swarm_id == stored.id));
            let specs = Some(
                members.map(|service| service.json.object_view().spec().json().clone()).collect::<Vec<_>>(),
            );
            if prepared != specs {
                prepare::run_for_group(
                    context,
                    &state,
                    options,
                    &arguments.transfer.group,
                    &arguments.accept_risk,
                )
                .await?;
                prepared = specs;
                return Ok(ControlFlow::Continue(()));
            }
        }
        let volumes = transfer.movable_volumes(context, &services).await?;
        transfer.run(context, &services, &volumes).await?;
        transfer.report_result(context).await.map(ControlFlow::Break)
    })
    .await
}

/// Repeats an attempt to switch a group while it asks for a new plan.
async fn retry_while_changing(
    group: &str,
    mut attempt: impl AsyncFnMut() -> Result<ControlFlow<()>>,
) -> Result<()> {
    for _ in 0..PLANS_MAX {
        if attempt().await?.is_break() {
            return Ok(());
        }
    }
    bail!(
        "group {} keeps changing in Swarm, or the state on this manager is outdated; nothing was stopped: \
         pause deployments to the group, or switch on the leader of the swarm",
        format::escape::line(group)
    )
}

/// Adds the accepted risks that outlast the switch to the services that have them.
fn store_acceptances(plan: &mut Plan, accepted: &[Risk]) {
    let lasting: Vec<Risk> =
        [Risk::AnonymousVolume, Risk::HostPath].into_iter().filter(|risk| accepted.contains(risk)).collect();
    if lasting.is_empty() {
        return;
    }
    for service in plan.groups.iter_mut().flat_map(|group| &mut group.services) {
        service.accept(&lasting);
    }
}

/// Fails if the group has a risk that the user has not accepted.
fn check_risks(group: &Group, accepted: &[Risk]) -> Result<()> {
    let unaccepted = group.findings().filter(|it| it.risk().is_some_and(|risk| !accepted.contains(&risk)));
    let lines: Vec<String> = unaccepted.map(Finding::to_string).collect();
    ensure!(
        lines.is_empty(),
        "group {} is blocked:\n{}\nResolve the risks in Swarm, or switch with {}",
        format::escape::line(&group.name),
        lines.join("\n"),
        Risk::flag(&group.risks())
    );
    Ok(())
}

fn check_no_running_job(service: &Observation<'_>) -> Result<()> {
    let (name, status) = (&service.planned.name, service.status());
    // During the restart delay, even a rejected task is still to be replaced.
    let is_retried = service.swarm.tasks.iter().any(|task| task.desired_state == TaskState::Ready);
    if status.swarm == InSwarm::Job && (status.is_active_in_swarm || is_retried) {
        bail!("job {name} has not ended in Swarm: wait for it, or remove it");
    }
    Ok(())
}

/// Fails if a group cannot run in both clusters at once.
fn check_overlap(group: &Group) -> Result<()> {
    const REMEDY: &str = "switch without --overlap";
    ensure!(
        !group.has_storage,
        "{} has volumes or writable bind mounts, which both copies would use: {REMEDY}",
        group.name
    );
    for service in group.services.iter().filter(|service| !service.is_skipped) {
        let name = &service.name;
        let spec = service.spec.spec_view();
        ensure!(
            spec.task_template()
                .networks()
                .iter()
                .all(|network| network.attachment_view().target() != "host"),
            "{name} uses the network of the host: {REMEDY}"
        );
        for port in spec.endpoint_spec().ports().iter().map(View::port_view) {
            ensure!(
                port.publish_mode() != "host" && matches!(port.protocol(), "" | "tcp"),
                "port {} of {name} is not a TCP port of the routing mesh: {REMEDY}",
                if port.published_port() == 0 { port.target_port() } else { port.published_port() }
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn switch_gives_up_after_30_plans() {
        let mut plans = 0;

        let result = retry_while_changing("shop", async || {
            plans += 1;
            Ok(ControlFlow::Continue(()))
        })
        .await;

        let error = result.unwrap_err().to_string();
        assert_eq!(plans, 30);
        assert!(error.starts_with("group shop ") && error.contains("pause deployments"), "{error}");
    }
}
