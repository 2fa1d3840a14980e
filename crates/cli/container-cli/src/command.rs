//! The commands for containers.

use anyhow::Result;
use bytes::Bytes;
use clap::{Args, Subcommand};
use client::{Context, Route, inspect, percent_encode_path};

use crate::{
    attach, commit, cp, create, diff, exec, export, lifecycle, logs, ls, port, prune, rm, run, start, stats,
    top, update,
};

/// Commands for containers that also exist at the top level.
#[derive(Debug, Subcommand)]
pub enum TopLevelCommand {
    /// Attach to the input and output of a running container
    Attach(attach::Arguments),
    /// Create an image from a container's files and configuration
    Commit(commit::Arguments),
    /// Copy files between a container and this host
    Cp(cp::Arguments),
    /// Create a container without starting it
    #[command(disable_help_flag = true, args_override_self = true)]
    Create(Box<create::Arguments>),
    /// Show the changes to files in a container's file system
    Diff(diff::Arguments),
    /// Run a command in a running container
    Exec(exec::Arguments),
    /// Export a container's file system as a tar archive
    Export(export::Arguments),
    /// Send a signal to containers
    Kill(lifecycle::Kill),
    /// Fetch the logs of a container
    Logs(logs::Arguments),
    /// Pause all processes in containers
    Pause(lifecycle::ContainerNames),
    /// List the port mappings of a container
    Port(port::Arguments),
    /// Rename a container
    Rename(update::Rename),
    /// Restart containers
    Restart(lifecycle::Stop),
    /// Remove containers
    #[command(visible_alias = "remove")]
    Rm(rm::Arguments),
    /// Create a container and start it
    Run(Box<run::Arguments>),
    /// Start containers
    Start(start::Arguments),
    /// Display a live stream of resource usage statistics
    Stats(stats::Arguments),
    /// Stop containers
    Stop(lifecycle::Stop),
    /// Show the cluster with its resource usage, or the processes of one container
    Top(top::Arguments),
    /// Unpause all processes in containers
    Unpause(lifecycle::ContainerNames),
    /// Update the resource limits of containers
    Update(update::Arguments),
    /// Wait until containers stop, then print their exit codes
    Wait(lifecycle::ContainerNames),
}

impl TopLevelCommand {
    /// Returns `true` for `top` without a container, which shows the cluster.
    pub fn is_cluster_top(&self) -> bool {
        matches!(self, Self::Top(arguments) if arguments.container.is_none())
    }

    /// Runs the command.
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Attach(arguments) => attach::run(context, arguments).await,
            Self::Commit(arguments) => commit::run(context, arguments).await,
            Self::Cp(arguments) => cp::run(context, arguments).await,
            Self::Create(arguments) => create::run(context, *arguments).await,
            Self::Diff(arguments) => diff::run(context, arguments).await,
            Self::Exec(arguments) => exec::run(context, arguments).await,
            Self::Export(arguments) => export::run(context, arguments).await,
            Self::Kill(arguments) => lifecycle::kill(context, arguments).await,
            Self::Logs(arguments) => logs::run(context, arguments).await,
            Self::Pause(arguments) => lifecycle::post_action(context, arguments, "pause").await,
            Self::Port(arguments) => port::run(context, arguments).await,
            Self::Rename(arguments) => update::rename(context, arguments).await,
            Self::Restart(arguments) => lifecycle::stop(context, arguments, "restart").await,
            Self::Rm(arguments) => rm::run(context, arguments).await,
            Self::Run(arguments) => run::run(context, *arguments).await,
            Self::Start(arguments) => start::run(context, arguments).await,
            Self::Stats(arguments) => stats::run(context, arguments).await,
            Self::Stop(arguments) => lifecycle::stop(context, arguments, "stop").await,
            Self::Top(arguments) => top::run(context, arguments).await,
            Self::Unpause(arguments) => lifecycle::post_action(context, arguments, "unpause").await,
            Self::Update(arguments) => update::run(context, arguments).await,
            Self::Wait(arguments) => lifecycle::wait(context, arguments).await,
        }
    }
}

/// Commands that manage containers.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Commands that also exist at the top level.
    #[command(flatten)]
    TopLevel(Box<TopLevelCommand>),
    /// Display detailed information on containers
    Inspect(Inspect),
    /// List containers
    #[command(visible_aliases = ["list", "ps"])]
    Ls(ls::Arguments),
    /// Remove all stopped containers
    Prune(prune::Arguments),
}

impl Command {
    /// Runs the command.
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::TopLevel(command) => command.run(context).await,
            Self::Inspect(arguments) => show(context, arguments).await,
            Self::Ls(arguments) => ls::run(context, arguments).await,
            Self::Prune(arguments) => prune::run(context, arguments).await,
        }
    }
}

/// Arguments of `container inspect`.
#[derive(Debug, Args)]
pub struct Inspect {
    /// Names or ids of containers
    #[arg(value_name = "CONTAINER", required = true)]
    containers: Vec<String>,
    /// Format each container with a Go template, or `json`
    #[arg(short, long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Display total file sizes
    #[arg(short, long)]
    size: bool,
}

async fn show(context: &mut Context, arguments: Inspect) -> Result<()> {
    let mut results: Vec<Result<Bytes>> = Vec::new();
    for name in &arguments.containers {
        let route = Route::new(format!("/containers/{}/json", percent_encode_path(name)));
        results
            .push(context.engine.get_raw(route.with_flag("size", arguments.size)).await.map_err(Into::into));
    }
    inspect::show(context, results, arguments.format.as_deref())
}
