//! `backup resume`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};

/// Arguments of `backup resume`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Take the target over even if another cluster has written later backups
    #[arg(short, long)]
    force: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let route = Route::new("/drover/backups/resume");
    let route = if arguments.force { route.with("force", "1") } else { route };
    context.engine.post_empty(route).await.map_err(super::explain_missing_route)?;
    Ok(context.console.write_line("Backups and scheduled jobs are resumed.")?)
}
