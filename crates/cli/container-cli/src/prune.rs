//! `container prune`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_filters};
use engine_json::container::ContainersPruned;
use format::size;

/// Arguments of `container prune`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only those that match, such as `until=24h`
    #[arg(long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Do not prompt for confirmation
    #[arg(short, long)]
    force: bool,
}

/// Removes all stopped containers.
pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let filters = parse_filters(&arguments.filter)?;
    let warning = "WARNING! This will remove all stopped containers.\nAre you sure you want to continue?";
    if !arguments.force && !context.console.confirm(warning).await? {
        return Ok(());
    }
    let route = Route::new("/containers/prune").with_filters(&filters);
    let pruned: ContainersPruned = context.engine.post(route, &serde_json::json!({})).await?;
    print_removed(context, "Deleted Containers:", &pruned.containers_deleted)?;
    print_reclaimed(context, pruned.space_reclaimed)
}

/// Prints the names of removed objects, if there are any.
pub fn print_removed(context: &mut Context, heading: &str, removed: &[String]) -> Result<()> {
    if removed.is_empty() {
        return Ok(());
    }
    Ok(context.console.write(&format!("{heading}\n{}\n\n", removed.join("\n")))?)
}

/// Prints the amount of reclaimed disk space.
pub fn print_reclaimed(context: &mut Context, bytes: u64) -> Result<()> {
    let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
    Ok(context
        .console
        .write_line(&format!("Total reclaimed space: {}", size::decimal_with_digits(bytes, 4)))?)
}
