//! The commands on the backups of a target.

mod credentials;
mod resume;
pub(crate) mod target_flags;

use anyhow::Result;
use clap::Subcommand;
use client::Context;

/// Commands that manage backups.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Let a restored cluster write to its target, and start its scheduled jobs
    Resume,
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Resume => resume::run(context).await,
        }
    }
}
