//! `secret` and `config`: sensitive data and configuration files of services.

mod create;
mod inspect;
mod ls;
mod rm;

use anyhow::Result;
use clap::Subcommand;
use client::{Context, Route, percent_encode_path};
use engine_json::SecretKind;

/// Commands that manage secrets or configs.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a secret or config from a file or from standard input
    Create(create::Arguments),
    /// Display detailed information; the content of a secret is never shown
    Inspect(inspect::Arguments),
    /// List secrets or configs
    #[command(visible_alias = "list")]
    Ls(ls::Arguments),
    /// Remove secrets or configs that are not in use
    #[command(visible_alias = "remove")]
    Rm(rm::Arguments),
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context, kind: SecretKind) -> Result<()> {
        match self {
            Self::Create(arguments) => create::run(context, kind, arguments).await,
            Self::Inspect(arguments) => inspect::run(context, kind, arguments).await,
            Self::Ls(arguments) => ls::run(context, kind, arguments).await,
            Self::Rm(arguments) => rm::run(context, kind, arguments).await,
        }
    }
}

fn route(kind: SecretKind, name: &str) -> Route {
    Route::new(format!("/{kind}s/{}", percent_encode_path(name)))
}

#[cfg(test)]
mod tests;
