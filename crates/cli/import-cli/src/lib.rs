//! `swarm import`: the commands that move the services of a Docker Swarm on the same hosts to this cluster, and back.
//!
//! [`Command`] uses the Engine API of both daemons. `swarm_import::swarm_state` reads the directory of a manager of the swarm,
//! `swarm-import` converts its objects, and each node moves its own volumes and images.

mod finish;
mod lock;
mod node;
mod plan;
mod prepare;
mod record;
mod response;
mod revert;
mod source;
mod switch;
mod transfer;
mod validation;

use anyhow::Result;
use clap::Subcommand;
use client::Context;

/// Commands that import a Docker Swarm.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Check that Swarm runs nothing, and list what is left in Docker
    Finish(finish::Arguments),
    /// Show the groups of stacks, what changes and what is refused; changes nothing
    Plan(plan::Arguments),
    /// Copy node labels, networks, secrets, configs and images
    Prepare(prepare::Arguments),
    /// Remove the services of a group, move its volumes back, and start it in Swarm
    Revert(revert::Arguments),
    /// Stop a group in Swarm, move its volumes, and start it here
    Switch(switch::Arguments),
}

impl Command {
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Finish(arguments) => finish::run(context, arguments).await,
            Self::Plan(arguments) => plan::run(context, arguments).await,
            Self::Prepare(arguments) => prepare::run(context, arguments).await,
            Self::Revert(arguments) => revert::run(context, arguments).await,
            Self::Switch(arguments) => switch::run(context, arguments).await,
        }
    }
}
