//! `stack rollback`

use anyhow::Result;
use clap::Args;
use client::Context;

use super::wait;
use crate::revision::Subject;
use crate::rollback::{Rollback, RollbackOptions};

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
    let plan = rollback.plan(context).await?;
    if dry_run {
        return Ok(context.console.write_line("Dry run: nothing was changed")?);
    }
    let started = rollback.start(context, &plan).await?;
    if detach == Some(true) {
        return Ok(());
    }
    // A rollback that has succeeded at once has no id.
    let Some(id) = started.release_id else { return Ok(()) };
    wait::until_ended(context, &stack, &id, quiet).await
}
