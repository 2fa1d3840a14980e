//! `network`: networks of the cluster and of this node.

mod connect;
mod create;
mod doctor;
mod inspect;
mod ipam;
mod ls;
mod prune;
mod rm;

use anyhow::Result;
use clap::Subcommand;
use client::Context;

/// Commands that manage networks.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Connect a container to a network
    Connect(connect::Connect),
    /// Create a network
    Create(create::Arguments),
    /// Disconnect a container from a network
    Disconnect(connect::Disconnect),
    /// Report, node by node, where the actual network state differs from the desired state, and what was repaired
    Doctor(doctor::Arguments),
    /// Display detailed information on networks
    Inspect(inspect::Arguments),
    /// List networks
    #[command(visible_alias = "list")]
    Ls(ls::Arguments),
    /// Remove unused networks
    Prune(prune::Arguments),
    /// Remove networks
    #[command(visible_alias = "remove")]
    Rm(rm::Arguments),
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Connect(arguments) => connect::connect(context, arguments).await,
            Self::Create(arguments) => create::run(context, arguments).await,
            Self::Disconnect(arguments) => connect::disconnect(context, arguments).await,
            Self::Doctor(arguments) => doctor::run(context, arguments).await,
            Self::Inspect(arguments) => inspect::run(context, arguments).await,
            Self::Ls(arguments) => ls::run(context, arguments).await,
            Self::Prune(arguments) => prune::run(context, arguments).await,
            Self::Rm(arguments) => rm::run(context, arguments).await,
        }
    }
}

#[cfg(test)]
mod tests;
