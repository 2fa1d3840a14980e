//! `node promote` and `node demote`

use anyhow::Result;
use clap::Args;
use client::context_store::ContextStore;
use client::{Context, DaemonHost, EngineClient, Route, for_each_name, percent_encode};
use engine_json::Node;

use super::{context_addresses, known_managers, resolve, update};

const API_WARNING: &str = "warning: users reach only managers that have the API and are in their bundles; \
    `drover node add --api HOST` adds the API to a manager, and `drover user renew --bundle` issues a new bundle \
    (if the user was given --address, repeat it for each manager)";

/// Arguments of `node promote` and `node demote`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of nodes, or `self`
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments, role: &'static str) -> Result<()> {
    for_each_name(context, &arguments.nodes, async |context, name| {
        let node = resolve(context, name).await?;
        let address = if role == "worker" { context_addresses::find(context, &node).await } else { None };
        let warnings =
            if role == "worker" { lockout_warnings(context, &node, address.as_deref()).await } else { None };
        let mut has_role = false;
        update::change(context, &node, |spec| {
            has_role = spec.role == role;
            spec.role = role.to_owned();
            Ok(())
        })
        .await?;
        if !has_role && matches!(context.engine.host().current(), DaemonHost::Tls { .. }) {
            context.console.write_error_line(API_WARNING);
        }
        for warning in warnings.into_iter().flatten() {
            context.console.write_error_line(&format!("warning: {warning}"));
        }
        context_addresses::remove(context, address);
        if role == "manager"
            && !has_role
            && let Err(error) = add_to_context(&context.engine, &node).await
        {
            context
                .console
                .write_error_line(&format!("warning: {name} was not added to the context: {error:#}"));
        }
        let message = match (role, has_role) {
            ("manager", true) => format!("Node {name} is already a manager."),
            ("manager", false) => format!("Node {name} promoted to a manager in the swarm."),
            (_, true) => format!("Node {name} is already a worker."),
            (_, false) => format!("Manager {name} demoted in the swarm."),
        };
        Ok(context.console.write_line(&message)?)
    })
    .await
}

/// Names the users and contexts that depend on a manager. dockerd has no users.
async fn lockout_warnings(context: &Context, node: &str, address: Option<&str>) -> Option<Vec<String>> {
    let node: Node = context.engine.get(Route::new(format!("/nodes/{}", percent_encode(node)))).await.ok()?;
    node.manager_status.as_ref()?;
    known_managers::warnings(context, &node, address).await.ok()
}

/// Adds a manager to the context in use, if that can recognize its cluster.
async fn add_to_context(engine: &EngineClient, node: &str) -> Result<()> {
    let Some(name) = engine.host().context_name() else { return Ok(()) };
    let node: Node = engine.get(Route::new(format!("/nodes/{}", percent_encode(node)))).await?;
    let Some(host) = engine.host().current().at(node.status.addr.parse()?) else { return Ok(()) };
    let store = ContextStore::of_user()?;
    let (mut stored, address) = (store.require(name)?, host.to_string());
    if stored.cluster_id.is_some() && !stored.addresses.contains(&address) {
        stored.addresses.push(address);
        store.save(&stored)?;
    }
    Ok(())
}
