//! `node rm`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, for_each_name, percent_encode_path};

use super::context_addresses;

/// Arguments of `node rm`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of nodes
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<String>,
    /// Force the removal of a node that is not down, or whose volumes replicas use
    #[arg(short, long)]
    force: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    for_each_name(context, &arguments.nodes, async |context, node| {
        let route = Route::new(format!("/nodes/{}", percent_encode_path(node)));
        let route = if arguments.force { route.with("force", "1") } else { route };
        let address = context_addresses::find(context, node).await;
        let response = context.engine.delete(route).await?;
        context_addresses::remove(context, address);
        container_cli::volume_binding::print_warnings(context, &response);
        Ok(context.console.write_line(node)?)
    })
    .await
}
