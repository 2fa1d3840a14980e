//! `network prune`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_filters};
use container_cli::prune::print_removed;
use engine_json::container::NetworksPruned;

/// Arguments of `network prune`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only those that match, such as `until=24h`
    #[arg(long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Do not prompt for confirmation
    #[arg(short, long)]
    force: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let filters = parse_filters(&arguments.filter)?;
    let question = "WARNING! This will remove all custom networks not used by at least one container.\n\
                    Are you sure you want to continue?";
    if !arguments.force && !context.console.confirm(question).await? {
        return Ok(());
    }
    let route = Route::new("/networks/prune").with_filters(&filters);
    let pruned: NetworksPruned = context.engine.post(route, &serde_json::json!({})).await?;
    print_removed(context, "Deleted Networks:", &pruned.networks_deleted)
}
