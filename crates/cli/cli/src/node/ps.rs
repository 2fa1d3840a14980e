//! `node ps`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, combine_failures, or_no_such, parse_filters, percent_encode_path};
use engine_json::{Node, Task};

use super::resolve;
use service_cli::task;

/// Arguments of `node ps`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of nodes, or `self`
    #[arg(value_name = "NODE", default_value = "self", hide_default_value = true)]
    nodes: Vec<String>,
    #[command(flatten)]
    options: task::Options,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut tasks: Vec<Task> = Vec::new();
    let mut failures = Vec::new();
    for name in &arguments.nodes {
        match tasks_of_node(context, name, &arguments.options).await {
            Ok(node_tasks) => tasks.extend(node_tasks),
            Err(error) => failures.push(format!("{error:#}")),
        }
    }
    if failures.is_empty() || !tasks.is_empty() {
        task::show(context, tasks, &arguments.options).await?;
    }
    combine_failures(&failures)
}

async fn tasks_of_node(context: &Context, name: &str, options: &task::Options) -> Result<Vec<Task>> {
    let name = resolve(context, name).await?;
    let node: Node = or_no_such(
        context.engine.get(Route::new(format!("/nodes/{}", percent_encode_path(&name)))).await,
        "node",
        &name,
    )?;
    let mut filters = parse_filters(&options.filter)?;
    filters.add("node", node.id);
    Ok(context.engine.get(Route::new("/tasks").with_filters(&filters)).await?)
}
