//! `system`: this node's daemon.

mod df;
mod dial_stdio;
pub(crate) mod events;
pub(crate) mod info;
mod prune;
pub(crate) mod version;

use anyhow::Result;
use clap::Subcommand;
use client::Context;

/// Commands that inspect this node's daemon and clean up its data.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show disk usage
    Df(df::Arguments),
    /// Get events from the daemon in real time
    Events(events::Arguments),
    /// Display information on the daemon and its host
    Info(info::Arguments),
    /// Connect standard input and output with the daemon, for clients that come over SSH
    #[command(hide = true)]
    DialStdio,
    /// Remove unused data
    Prune(prune::Arguments),
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Df(arguments) => df::run(context, arguments).await,
            Self::DialStdio => dial_stdio::run(context).await,
            Self::Prune(arguments) => prune::run(context, arguments).await,
            Self::Events(arguments) => events::run(context, arguments).await,
            Self::Info(arguments) => info::run(context, arguments).await,
        }
    }
}
