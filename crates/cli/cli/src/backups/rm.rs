//! `backup rm`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route};

/// Arguments of `backup rm`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Do not prompt for confirmation
    #[arg(short, long)]
    force: bool,
    /// Volumes that are removed, or whose backups are disabled
    #[arg(value_name = "VOLUME", required = true)]
    volumes: Vec<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let question = format!("Permanently delete all backups of {}?", arguments.volumes.join(", "));
    if !arguments.force && !context.console.confirm(&question).await? {
        bail!("no backup was removed");
    }
    let route = Route::new("/drover/backups/remove");
    let route = arguments.volumes.iter().fold(route, |route, name| route.with("volume", name));
    super::run::follow(context, route, "Removed the backups of").await
}
