//! `node ls`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_filters};
use engine_json::{Info, Node};
use format::{Listing, capitalized, natural};
use serde_json::{Value, json};

/// Arguments of `node ls`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only nodes that match, such as `role=manager`
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format each node with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Only display ids
    #[arg(short, long)]
    quiet: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let route = Route::new("/nodes").with_filters(&parse_filters(&arguments.filter)?);
    let mut nodes: Vec<Node> = context.engine.get(route).await?;
    nodes.sort_by(|a, b| natural::compare(&a.description.hostname, &b.description.hostname));
    if arguments.quiet && arguments.format.is_none() {
        let ids: String = nodes.iter().map(|node| format!("{}\n", node.id)).collect();
        return Ok(context.console.write(&ids)?);
    }
    let info: Info = context.engine.get(Route::new("/info")).await?;
    let is_table = arguments.format.as_deref().is_none_or(|format| format.starts_with("table"));
    // Templates have the field `Self` instead.
    let marks_self = arguments.format.as_deref().is_none_or(|format| format == "table");
    let listing = Listing {
        columns: &[
            ("ID", "ID"),
            ("Hostname", "HOSTNAME"),
            ("Status", "STATUS"),
            ("Availability", "AVAILABILITY"),
            ("ManagerStatus", "MANAGER STATUS"),
            ("EngineVersion", "ENGINE VERSION"),
        ],
        extra: &[("Self", "SELF"), ("TLSStatus", "TLS STATUS")],
        rows: nodes.iter().map(|node| row(node, &info, marks_self)).collect(),
    };
    let output = listing.render(arguments.format.as_deref())?;
    context.console.write(&output)?;
    // They explain why a hostname is listed twice.
    let warnings =
        info.swarm.warnings.iter().filter(|warning| nodes.iter().any(|node| warning.contains(&node.id)));
    warnings.filter(|_| is_table).for_each(|warning| context.console.write_error_line(warning));
    Ok(())
}

fn row(node: &Node, info: &Info, marks_self: bool) -> Value {
    let is_self = node.id == info.swarm.node_id;
    let self_marker = if is_self { " *" } else { "  " };
    let manager = node
        .manager_status
        .as_ref()
        .map(|manager| if manager.leader { "Leader".to_owned() } else { capitalized(&manager.reachability) });
    json!({
        "ID": if marks_self { format!("{}{self_marker}", node.id) } else { node.id.clone() },
        "Hostname": node.description.hostname,
        "Status": capitalized(&node.status.state),
        "Availability": capitalized(&node.spec.availability),
        "ManagerStatus": manager.unwrap_or_default(),
        "EngineVersion": node.description.engine.engine_version,
        "Self": is_self,
        "TLSStatus": tls_status(node, info),
    })
}

fn tls_status(node: &Node, info: &Info) -> &'static str {
    match &info.swarm.cluster {
        None => "Unknown",
        Some(_) if node.description.tls_info.trust_root.is_empty() => "Unknown",
        Some(cluster) if cluster.tls_info == node.description.tls_info => "Ready",
        Some(_) => "Needs Rotation",
    }
}
