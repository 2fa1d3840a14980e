//! `service rollback`

use anyhow::Result;
use clap::Args;
use client::Context;
use engine_json::Risk;

use super::{ConvergeOptions, TagResolution, UpdateKind, converge, fetch_existing, submit_update};
use crate::revision::Subject;
use crate::risk;

/// Arguments of `service rollback`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The service's name or id
    service: String,
    /// Restore this revision of `service history`, instead of the previous spec
    #[arg(long, value_name = "REVISION")]
    to: Option<u32>,
    /// Show the plan of `--to`, and change nothing
    #[arg(long, requires = "to")]
    dry_run: bool,
    /// Accept these comma-separated risks; those of a setting stay accepted
    #[arg(long, value_name = "RISK", value_delimiter = ',', value_parser = risk::parser(), hide_possible_values = true)]
    accept_risk: Vec<Risk>,
    #[command(flatten)]
    waiting: ConvergeOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Arguments { service, to, dry_run, accept_risk, waiting } = arguments;
    if to.is_none() {
        return roll_back(context, &service, &accept_risk, &waiting).await;
    }
    let subject = Subject::Service(&service);
    let plan = subject.plan(context, to, &accept_risk).await?;
    subject.print_plan(context, &plan)?;
    if dry_run {
        return Ok(context.console.write_line("Dry run: nothing was changed")?);
    }
    subject.roll_back(context, &plan, &accept_risk).await?;
    if waiting.is_detached() {
        return Ok(());
    }
    converge::wait_for_rollback(context, &service, &waiting).await
}

/// Reverts the last update of a service.
pub(super) async fn roll_back(
    context: &mut Context,
    name: &str,
    accepted: &[Risk],
    options: &ConvergeOptions,
) -> Result<()> {
    let service = fetch_existing(context, name).await?;
    submit_update(context, &service, &service.spec, UpdateKind::Rollback(accepted), TagResolution::Allowed)
        .await?;
    context.console.write_line(name)?;
    if options.is_detached() {
        return Ok(());
    }
    converge::wait_for_rollback(context, name, options).await
}
