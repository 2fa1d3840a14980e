//! `swarm import revert`

mod check;
mod placement;
mod risk;
mod storage;

use anyhow::{Result, ensure};
use clap::Args;
use client::{Context, Route};
use swarm_import::Options;

use crate::lock::Lock;
use crate::plan;
use crate::response::{ClusterNode, VolumeCopies, fetch};
use crate::source::{Source, get, items};
use crate::transfer::step::TransferMode;
use crate::transfer::{Transfer, TransferArguments, warn};
use check::Clusters;
use risk::Risk;

/// Arguments of `swarm import revert`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Revert despite these risks, separated by commas
    #[arg(long, value_name = "RISK", value_delimiter = ',', value_parser = crate::switch::risk_parser(), hide_possible_values = true)]
    accept_risk: Vec<Risk>,
    #[command(flatten)]
    transfer: TransferArguments,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let source = Source::open(&arguments.transfer.source).await?;
    let docker = source.require_docker()?;
    let lock = Lock::acquire(docker).await?;
    let result = revert(context, &source, &arguments).await;
    lock.release(docker).await;
    result
}

async fn revert(context: &mut Context, source: &Source, arguments: &Arguments) -> Result<()> {
    let plan = plan::load(context, &source.read().await?, Options::default()).await?;
    let transfer = Transfer::new(source.require_docker()?, &plan, TransferMode::Revert, &arguments.transfer)?;
    let services = transfer.observe(&context.engine).await?;
    let volumes = transfer.movable_volumes(context, &services).await?;
    let swarm_nodes: Vec<ClusterNode> = fetch(source.require_docker()?, Route::new("/nodes")).await?;
    let drover_nodes: Vec<ClusterNode> = fetch(&context.engine, Route::new("/nodes")).await?;
    let drover_services = get(&context.engine, Route::new("/services")).await?;
    let copies: VolumeCopies = fetch(&context.engine, Route::new("/drover/volumes")).await?;
    let clusters = Clusters {
        nodes: &plan.nodes,
        swarm_nodes: &swarm_nodes,
        drover_nodes: &drover_nodes,
        drover_services: items(&drover_services),
        copies: &copies.volumes,
    };
    let mut findings = check::run(clusters, transfer.group, &services)?;
    for (risk, problem) in findings.risks {
        if arguments.accept_risk.contains(&risk) {
            findings.warnings.push(problem);
        } else {
            findings.refusals.push(format!("{problem}: {}", risk::remedy(risk)));
        }
    }
    ensure!(
        findings.refusals.is_empty(),
        "cannot revert {}, and nothing was changed:\n  {}",
        transfer.group.name,
        findings.refusals.join("\n  ")
    );
    findings.warnings.iter().for_each(|warning| warn(context, warning));
    transfer.run(context, &services, &volumes).await?;
    transfer.await_swarm_start(context, &services).await?;
    transfer.report_result(context).await
}
