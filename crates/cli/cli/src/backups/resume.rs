//! `backup resume`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use serde_json::Value;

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
    let body = context.engine.post_empty(route).await?;
    let response: Value = serde_json::from_slice(&body)?;
    for warning in response["Warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        context.console.write_error_line(&format!("warning: {warning}"));
    }
    Ok(context
        .console
        .write_line("Backups and scheduled jobs are resumed. Tasks can connect to the outside.")?)
}
