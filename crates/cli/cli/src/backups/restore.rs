//! `backup restore`

use anyhow::{Result, ensure};
use clap::Args;
use client::{Context, Route, operation};
use container_cli::restore_preview;
use engine_json::RestoreReport;

/// The last lines of every restore of a cluster.
pub(crate) const REHEARSAL: &str = "\
Backups, scheduled and global jobs, certificate orders, DNS records and notifications are suspended.
Unfinished jobs, tasks on networks of the hosts, and tasks that write to shared file systems wait.
Tasks reach nothing outside the cluster until you run `drover backup resume`. Do not run it in a rehearsal.";

/// Arguments of `backup restore`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The stack whose volumes are replaced; the present copies stay under other names. A removed stack also gets its services back
    #[arg(value_name = "STACK", required_unless_present = "all", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    stack: Option<String>,
    /// Restore the images, and the volumes that are lost or on nodes that are down; others stay as they are
    #[arg(long, conflicts_with = "stack")]
    all: bool,
    /// Use the backups of the run with this id, or the last ones up to an age such as 2h, a date or a time [default: the newest]
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// Only list what would be restored
    #[arg(long)]
    dry_run: bool,
}

impl Arguments {
    /// Returns the arguments of `backup restore --all`.
    pub(crate) fn all(at: Option<String>) -> Self {
        Self { stack: None, all: true, at, dry_run: false }
    }
}

pub(crate) async fn run(
    context: &mut Context,
    Arguments { stack, all, at, dry_run }: Arguments,
) -> Result<()> {
    let route = Route::new("/drover/backups/restore")
        .with("stack", stack.unwrap_or_default())
        .with("at", at.unwrap_or_default());
    if dry_run {
        return restore_preview::print(context, route).await;
    }
    // The restore reports errors itself.
    let _unlisted = restore_preview::announce(context, route.clone()).await;
    let lines = context.engine.post_lines(route).await?;
    let RestoreReport { notes, remaining, rehearsal } =
        operation::follow(&mut context.console, lines).await?;
    for note in notes {
        context.console.write_line(&note)?;
    }
    if remaining.is_empty() {
        context.console.write_line("The restore is complete.")?;
    }
    if rehearsal {
        context.console.write_line(REHEARSAL)?;
    }
    let conclusion = if all { "\nThen repeat the command, which keeps what is restored." } else { "" };
    ensure!(remaining.is_empty(), "the restore is incomplete:\n  {}{conclusion}", remaining.join("\n  "));
    Ok(())
}
