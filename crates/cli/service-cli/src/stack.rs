//! `stack`: stacks, which are deployed from compose files.

mod adoption;
mod cancel;
mod config;
mod deploy;
mod env;
mod export;
mod files;
mod git;
mod history;
mod ignored_files;
mod logs;
mod ls;
mod only_copies;
mod options;
mod origin;
mod plan;
mod planning;
mod progress;
mod ps;
mod release;
mod restart_hint;
mod rm;
mod rollback;
mod services;
mod sources;
mod state;
mod untracked_files;
mod upload;
mod volume_source;
mod wait;
mod web;

use anyhow::Result;
use clap::Subcommand;
use client::Context;
use compose::NAMESPACE_LABEL;
use engine_json::Filters;

pub use web::{WebCommand, WebProject};

/// Commands that manage stacks.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// End the queued and running releases of a stack
    Cancel(cancel::Arguments),
    /// Print the merged and interpolated compose files
    Config(config::Arguments),
    /// Deploy a new stack or update an existing stack
    #[command(visible_alias = "up")]
    Deploy(Box<deploy::Arguments>),
    /// Manage the variables that the cluster keeps for a stack, in place of its `.env`
    #[command(subcommand)]
    Env(env::Command),
    /// Print a compose file of a running stack
    Export(export::Arguments),
    /// List the revisions of a stack
    History(history::Arguments),
    /// Fetch the logs of all services of a stack
    Logs(logs::Arguments),
    /// List stacks
    #[command(visible_alias = "list")]
    Ls(ls::Arguments),
    /// Show what `stack deploy` would change
    Plan(Box<plan::Arguments>),
    /// List the tasks of a stack
    Ps(ps::Arguments),
    /// Remove stacks
    #[command(visible_aliases = ["remove", "down"])]
    Rm(rm::Arguments),
    /// Restore an earlier revision of a stack
    Rollback(rollback::Arguments),
    /// List the services of a stack
    Services(services::Arguments),
    /// Wait for the outcome of a release
    Wait(wait::Arguments),
}

impl Command {
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Cancel(arguments) => cancel::run(context, arguments).await,
            Self::Config(arguments) => config::run(context, arguments).await,
            Self::Deploy(arguments) => deploy::run(context, *arguments).await,
            Self::Env(command) => command.run(context).await,
            Self::Export(arguments) => export::run(context, arguments).await,
            Self::History(arguments) => history::run(context, arguments).await,
            Self::Logs(arguments) => logs::run(context, arguments).await,
            Self::Ls(arguments) => ls::run(context, arguments).await,
            Self::Plan(arguments) => plan::run(context, *arguments).await,
            Self::Ps(arguments) => ps::run(context, arguments).await,
            Self::Rm(arguments) => rm::run(context, arguments).await,
            Self::Rollback(arguments) => rollback::run(context, arguments).await,
            Self::Services(arguments) => services::run(context, arguments).await,
            Self::Wait(arguments) => wait::run(context, arguments).await,
        }
    }
}

/// Returns the filter that matches the objects of a stack.
fn stack_filter(name: &str) -> Filters {
    let mut filters = Filters::default();
    filters.add("label", format!("{NAMESPACE_LABEL}={name}"));
    filters
}

#[cfg(test)]
mod tests;
