//! `service rollback`

use anyhow::Result;
use clap::Args;
use client::Context;

use super::{ConvergeOptions, UpdateKind, converge, fetch_existing, submit_update};
use crate::revision::Subject;
use crate::risk::RiskOptions;
use crate::rollback::{Rollback, RollbackOptions};

/// Arguments of `service rollback`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The service's name or id
    service: String,
    /// Restore this revision of `service history`, instead of the last good one
    #[arg(long, value_name = "REVISION")]
    to: Option<u32>,
    /// Show the plan of `--to`, and change nothing
    #[arg(long, requires = "to")]
    dry_run: bool,
    #[command(flatten)]
    options: RollbackOptions,
    #[command(flatten)]
    waiting: ConvergeOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Arguments { service, to, dry_run, options, waiting } = arguments;
    let subject = Subject::Service(&service);
    if to.is_none() && !has_last_good_revision(context, &service).await? {
        return roll_back(context, &service, &options.risks, &waiting).await;
    }
    let rollback = Rollback { subject, to, is_images_only: false, options: &options };
    let plan = rollback.plan(context).await?;
    if dry_run {
        return Ok(context.console.write_line("Dry run: nothing was changed")?);
    }
    let wait = converge::Wait::before(context, "rollback", &service, &waiting).await?;
    rollback.start(context, &plan).await?;
    if !rollback.prints_plan(context) {
        context.console.write_line(&service)?;
    }
    wait.run(context).await
}

/// Returns `true` if the managers name a target.
async fn has_last_good_revision(context: &Context, service: &str) -> Result<bool> {
    let revisions = match Subject::Service(service).revisions(context).await {
        Ok(revisions) => revisions,
        // Other daemons do not have the route.
        Err(client::Error::ErrorResponse { status, .. }) if status.is_client_error() => return Ok(false),
        Err(error) => return Err(error.into()),
    };
    Ok(revisions.iter().any(|revision| revision.is_rollback_target))
}

/// Restores the previous spec of a service, as the docker client does.
pub(super) async fn roll_back(
    context: &mut Context,
    name: &str,
    risks: &RiskOptions,
    options: &ConvergeOptions,
) -> Result<()> {
    let service = fetch_existing(context, name).await?;
    let wait = converge::Wait::before(context, "rollback", name, options).await?;
    submit_update(context, &service, &service.spec, UpdateKind::Rollback(&risks.accept_risk)).await?;
    context.console.write_line(name)?;
    wait.run(context).await
}
