//! `swarm import switch`

use anyhow::{Result, bail, ensure};
use clap::Args;
use client::Context;
use swarm_import::{Group, Options};

use crate::lock::Lock;
use crate::source::{Source, items, text};
use crate::transfer::observation::Observation;
use crate::transfer::step::{Goal, InSwarm, Step};
use crate::transfer::{Transfer, TransferArguments};
use crate::{plan, prepare};

/// Arguments of `swarm import switch`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Start the group here before it stops in Swarm, so that no request fails; for groups without volumes
    #[arg(long)]
    overlap: bool,
    /// Also create the jobs that have completed, which runs them again
    #[arg(long)]
    completed_jobs: bool,
    #[command(flatten)]
    transfer: TransferArguments,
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
    let goal = if arguments.overlap { Goal::Overlap } else { Goal::Switch };
    let mut prepared = None;
    // Copying images may take minutes, in which Swarm can move tasks or be deployed to.
    loop {
        let state = source.read().await?;
        let plan = plan::load(context, &state, options).await?;
        let transfer = Transfer::new(source.require_docker()?, &plan, goal, &arguments.transfer)?;
        let group = transfer.group;
        if arguments.overlap {
            check_overlap(group)?;
        }
        let services = transfer.observe(&context.engine).await?;
        services.iter().try_for_each(check_no_running_job)?;
        let is_complete = |service: &Observation| {
            !service.status().needs(Step::StopInSwarm)
                && (service.planned.is_skipped || !service.drover.service.is_null())
        };
        if !services.iter().all(is_complete) {
            let members = state
                .services
                .iter()
                .filter(|stored| group.services.iter().any(|own| own.swarm_id == stored.id));
            let specs = Some(members.map(|service| service.json["Spec"].clone()).collect::<Vec<_>>());
            if prepared != specs {
                prepare::group(context, &state, options, &arguments.transfer.group).await?;
                prepared = specs;
                continue;
            }
            ensure!(group.refusals().is_empty(), "{}", group.refusals().join("\n"));
        }
        let volumes = transfer.movable_volumes(context, &services).await?;
        transfer.run(context, &volumes).await?;
        return transfer.report_result(context).await;
    }
}

fn check_no_running_job(service: &Observation<'_>) -> Result<()> {
    let (name, status) = (&service.planned.name, service.status());
    // During the restart delay, even a rejected task is still to be replaced.
    let is_retried = service.swarm.tasks.iter().any(|task| task["DesiredState"] == "ready");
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
        let networks = items(&service.spec["TaskTemplate"]["Networks"]);
        ensure!(
            networks.iter().all(|network| network["Target"] != "host"),
            "{name} uses the network of the host: {REMEDY}"
        );
        for port in items(&service.spec["EndpointSpec"]["Ports"]) {
            ensure!(
                port["PublishMode"] != "host" && matches!(text(&port["Protocol"]), "" | "tcp"),
                "port {} of {name} is not a TCP port of the routing mesh: {REMEDY}",
                port.get("PublishedPort").unwrap_or(&port["TargetPort"])
            );
        }
    }
    Ok(())
}
