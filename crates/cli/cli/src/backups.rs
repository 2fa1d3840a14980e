//! The commands on the backups of a target.

mod cat;
mod credentials;
mod ls;
pub(crate) mod restore;
mod resume;
mod rm;
mod run;
mod target;
pub(crate) mod target_flags;

use anyhow::Result;
use clap::Subcommand;
use client::{Context, Route};
use engine_json::BackupOverview;

/// Commands that manage backups.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Print one file of a backup, or its dump
    Cat(cat::Arguments),
    /// List the newest backup of each volume, and what is not covered
    #[command(visible_alias = "list")]
    Ls(ls::Arguments),
    /// Restore the volumes of a stack, a removed stack, or all that is lost
    Restore(restore::Arguments),
    /// Let a restored cluster connect to the outside, write to its target, and start its scheduled jobs
    Resume(resume::Arguments),
    /// Delete all backups of volumes that are no longer covered
    #[command(visible_alias = "remove")]
    Rm(rm::Arguments),
    /// Back up volumes, images and the cluster state now
    Run(run::Arguments),
    /// Manage the bucket or directory that holds the backups
    #[command(subcommand, arg_required_else_help = true)]
    Target(target::Command),
    /// Read the backups, and check them for damage
    Verify(run::Arguments),
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Cat(arguments) => cat::run(context, arguments).await,
            Self::Ls(arguments) => ls::run(context, arguments).await,
            Self::Restore(arguments) => restore::run(context, arguments).await,
            Self::Resume(arguments) => resume::run(context, arguments).await,
            Self::Rm(arguments) => rm::run(context, arguments).await,
            Self::Run(arguments) => run::run(context, arguments).await,
            Self::Target(command) => command.run(context).await,
            Self::Verify(arguments) => run::verify(context, arguments).await,
        }
    }
}

async fn overview(context: &mut Context) -> Result<BackupOverview> {
    Ok(context.engine.get(Route::new("/drover/backups")).await?)
}

fn stack_route(path: &str, stack: Option<&str>) -> Route {
    stack.into_iter().fold(Route::new(path), |route, stack| route.with("stack", stack))
}

#[cfg(test)]
mod tests;
