//! `node`: the cluster's nodes.

mod context_addresses;
mod drain;
mod inspect;
mod known_managers;
mod ls;
mod ps;
mod retire;
mod rm;
mod role;
mod update;

use anyhow::{Result, bail};
use clap::Subcommand;
use client::{Context, Route};
use engine_json::Info;

/// Commands that manage nodes.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Install Drover on hosts over SSH, and join them to the cluster
    Add(provision_cli::AddArguments),
    /// Demote managers to workers
    Demote(role::Arguments),
    /// Move the tasks off a node, and wait until its host can be rebooted
    Drain(drain::Arguments),
    /// Display detailed information on nodes
    Inspect(inspect::Arguments),
    /// List nodes
    #[command(visible_alias = "list")]
    Ls(ls::Arguments),
    /// Promote workers to managers
    Promote(role::Arguments),
    /// List the tasks on nodes; on this node by default
    Ps(ps::Arguments),
    /// Move the volumes and tasks off a node, and take its host out of the cluster
    Retire(retire::Arguments),
    /// Remove nodes from the cluster
    #[command(visible_alias = "remove")]
    Rm(rm::Arguments),
    /// Update a node
    Update(update::Arguments),
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Add(arguments) => Box::pin(provision_cli::add(context, arguments)).await,
            Self::Demote(arguments) => role::run(context, arguments, "worker").await,
            Self::Drain(arguments) => drain::run(context, arguments).await,
            Self::Inspect(arguments) => inspect::run(context, arguments).await,
            Self::Ls(arguments) => ls::run(context, arguments).await,
            Self::Promote(arguments) => role::run(context, arguments, "manager").await,
            Self::Ps(arguments) => ps::run(context, arguments).await,
            Self::Retire(arguments) => Box::pin(retire::run(context, arguments)).await,
            Self::Rm(arguments) => rm::run(context, arguments).await,
            Self::Update(arguments) => update::run(context, arguments).await,
        }
    }
}

/// Resolves `self` to the id of this node; returns other names unchanged.
async fn resolve(context: &Context, name: &str) -> Result<String> {
    if name != "self" {
        return Ok(name.to_owned());
    }
    let info: Info = context.engine.get(Route::new("/info")).await?;
    if info.swarm.node_id.is_empty() {
        bail!("node ID not found in /info: this node is not part of a swarm");
    }
    let host = context.engine.host();
    if host.managers().first().is_some_and(|first| first.current() != host.current()) {
        bail!("`self` means the first manager, which is not available: name the node");
    }
    Ok(info.swarm.node_id)
}
