//! `swarm import revert`

use anyhow::{Result, ensure};
use client::{Context, Route};
use swarm_import::Options;

use crate::lock::Lock;
use crate::plan;
use crate::source::{Source, get, items, text};
pub use crate::transfer::TransferArguments as Arguments;
use crate::transfer::observation::Observation;
use crate::transfer::step::Goal;
use crate::transfer::{Transfer, report};

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let source = Source::open(&arguments.source).await?;
    let docker = source.require_docker()?;
    let lock = Lock::acquire(docker).await?;
    let result = revert(context, &source, &arguments).await;
    lock.release(docker).await;
    result
}

async fn revert(context: &mut Context, source: &Source, arguments: &Arguments) -> Result<()> {
    let plan = plan::load(context, &source.read().await?, Options::default()).await?;
    let transfer = Transfer::new(source.require_docker()?, &plan, Goal::Revert, arguments)?;
    let services = transfer.observe(&context.engine).await?;
    let was_switched = services.iter().any(|service| service.record.is_some());
    for service in &services {
        ensure!(
            was_switched || service.drover.service.is_null() || service.planned.id.is_some(),
            "service {0} in Drover was not imported from this swarm: if it has to go, run `drover service rm {0}`",
            service.planned.name
        );
    }
    if transfer.group.has_storage {
        check_tasks_can_stop(context, &services).await?;
    }
    transfer.run(context, &services).await?;
    transfer.await_swarm_start(context, &services).await?;
    report(context, &format!("{} runs in Swarm", transfer.group.name));
    Ok(())
}

/// Fails if the revert would remove services, and then wait in vain for their tasks.
async fn check_tasks_can_stop(context: &Context, services: &[Observation<'_>]) -> Result<()> {
    let used: Vec<String> = services.iter().flat_map(|service| service.drover.nodes()).collect();
    for node in items(&get(&context.engine, Route::new("/nodes")).await?) {
        ensure!(
            node["Status"]["State"] != "down" || used.iter().all(|id| node["ID"] != *id),
            "node {} is down, and may still run tasks of the group: start its daemon",
            text(&node["Description"]["Hostname"])
        );
    }
    Ok(())
}
