//! `swarm join-token`

use anyhow::{Result, bail};
use clap::{Args, ValueEnum};
use client::{Context, Route};
use engine_json::{Info, Node, Swarm};

use super::Rotate;

/// Arguments of `swarm join-token`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The role of joining nodes
    role: Role,
    /// Only display the token
    #[arg(short, long)]
    quiet: bool,
    /// Rotate the join token; the previous one is no longer accepted
    #[arg(long)]
    rotate: bool,
}

/// The role of joining nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(super) enum Role {
    /// Runs tasks
    Worker,
    /// Runs tasks and takes part in consensus
    Manager,
}

impl Role {
    fn name(self) -> &'static str {
        self.into()
    }
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if arguments.rotate {
        let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
        let rotation = match arguments.role {
            Role::Worker => Rotate::WorkerToken,
            Role::Manager => Rotate::ManagerToken,
        };
        super::update::store(context, swarm, |version| rotation.route(version), |_| {}).await?;
        if !arguments.quiet {
            context
                .console
                .write_line(&format!("Successfully rotated {} join token.\n", arguments.role.name()))?;
        }
    }
    if arguments.quiet {
        let token = token(context, arguments.role).await?;
        return Ok(context.console.write_line(&token)?);
    }
    let info: Info = context.engine.get(Route::new("/info")).await?;
    print_join_command(context, &info.swarm.node_id, arguments.role).await
}

/// Prints the command that joins other nodes through this one.
pub(super) async fn print_join_command(context: &mut Context, node: &str, role: Role) -> Result<()> {
    // Fetched first: the error says if this node is not part of a cluster.
    let token = token(context, role).await?;
    let node: Node = context.engine.get(Route::new(format!("/nodes/{node}"))).await?;
    let Some(manager) = node.manager_status else { return Ok(()) };
    Ok(context.console.write_line(&format!(
        "To add a {} to this swarm, run the following command:\n\n    drover swarm join --token {token} {}\n",
        role.name(),
        manager.addr
    ))?)
}

async fn token(context: &Context, role: Role) -> Result<String> {
    let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
    let Some(tokens) = swarm.join_tokens else { bail!("the daemon returned no join tokens") };
    Ok(match role {
        Role::Worker => tokens.worker,
        Role::Manager => tokens.manager,
    })
}
