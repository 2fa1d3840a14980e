//! `stack rollback`

use anyhow::Result;
use clap::Args;
use client::Context;

use super::{progress, separate_writes, wait};
use crate::revision::Subject;
use crate::rollback::{Rollback, RollbackOptions};
use crate::service::converge::until_interrupted;

/// Arguments of `stack rollback`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the stack
    stack: String,
    /// The revision to restore; by default, the last earlier release that has succeeded
    #[arg(long, value_name = "REVISION")]
    to: Option<u32>,
    /// Restore only the images, and keep the present services, variables, secrets and volumes
    #[arg(long)]
    images_only: bool,
    /// Show the plan, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not wait until the services have converged
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    detach: Option<bool>,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    options: RollbackOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Arguments { stack, to, images_only, dry_run, detach, quiet, options } = arguments;
    let rollback =
        Rollback { subject: Subject::Stack(&stack), to, is_images_only: images_only, options: &options };
    let mut plan = rollback.plan(context).await?;
    if dry_run {
        return Ok(context.console.write_line("Dry run: nothing was changed")?);
    }
    let started = rollback.start(context, &plan).await?;
    if let Some(id) = started.release_id.filter(|_| detach != Some(true)) {
        wait::until_ended(context, &stack, &id, quiet).await?;
        let kept = |name: &str| plan.steps.iter().any(|step| step.name == name && step.action == "keep");
        let services = progress::services(context, &stack).await?;
        let kept = services.iter().filter(|it| it.job_status.is_none() && kept(&it.spec.name)).collect();
        let unfinished = progress::unfinished(context, &stack, kept).await?;
        plan.steps.retain(|step| unfinished.contains(&step.name));
    }
    // Unchanged services count too, so that the repetition of a rollback waits as the first one did.
    let awaited = plan.steps.into_iter().filter(|step| !step.runs_once && step.action != "remove");
    let names: Vec<String> = awaited.map(|step| step.name).collect();
    if detach == Some(true) || names.is_empty() {
        return Ok(());
    }
    until_interrupted(
        context,
        &format!("drover stack ps {stack}"),
        tokio::signal::ctrl_c(),
        async |context| separate_writes::until_rolled_back(context, &stack, names, quiet).await,
    )
    .await
}
