//! `image prune`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_filters};
use container_cli::prune::{print_reclaimed, print_removed};
use engine_json::{DeletedImage, Filters, ImagesPruned};

/// Arguments of `image prune`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Remove all unused images, not just dangling ones
    #[arg(short, long)]
    all: bool,
    /// Only those that match, such as `until=24h`
    #[arg(long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Do not prompt for confirmation
    #[arg(short, long)]
    force: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let filters = parse_filters(&arguments.filter)?;
    let description = if arguments.all {
        "all images without at least one container associated to them"
    } else {
        "all dangling images"
    };
    let question = format!("WARNING! This will remove {description}.\nAre you sure you want to continue?");
    if !arguments.force && !context.console.confirm(&question).await? {
        return Ok(());
    }
    let reclaimed_bytes = prune(context, filters, arguments.all).await?;
    print_reclaimed(context, reclaimed_bytes)
}

/// Removes unused images, and returns the number of bytes reclaimed.
pub async fn prune(context: &mut Context, mut filters: Filters, all: bool) -> Result<u64> {
    filters.add("dangling", if all { "false" } else { "true" });
    let route = Route::new("/images/prune").with_filters(&filters);
    let pruned: ImagesPruned = context.engine.post(route, &serde_json::json!({})).await?;
    let line = |DeletedImage { untagged, deleted }: &DeletedImage| {
        if deleted.is_empty() { format!("untagged: {untagged}") } else { format!("deleted: {deleted}") }
    };
    let lines: Vec<String> = pruned.images_deleted.iter().map(line).collect();
    print_removed(context, "Deleted Images:", &lines)?;
    for warning in &pruned.warnings {
        context.console.write_error_line(&format!("WARNING: {warning}"));
    }
    Ok(pruned.space_reclaimed)
}
