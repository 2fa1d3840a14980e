//! The commands on the images of a node: [`Command`] for `image`, and [`builder::Command`] for the build cache.
//!
//! The modules are public for the short forms, such as `rmi`. Builds themselves are in `build-cli`.

pub mod builder;
pub mod history;
pub mod import;
mod inspect;
pub mod load;
pub mod ls;
pub mod prune;
pub mod pull;
pub mod push;
pub mod rm;
pub mod save;
pub mod tag;

use anyhow::Result;
use clap::Subcommand;
use client::Context;

/// Commands that manage images.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Build an image from a Dockerfile
    Build(Box<crate::Arguments>),
    /// Show the history of an image
    History(history::Arguments),
    /// Create an image from a tar archive of a file system
    Import(import::Arguments),
    /// Display detailed information on images
    Inspect(inspect::Arguments),
    /// Load images from an archive
    Load(load::Arguments),
    /// List images
    #[command(visible_alias = "list")]
    Ls(ls::Arguments),
    /// Remove unused images
    Prune(prune::Arguments),
    /// Download an image from a registry
    Pull(pull::Arguments),
    /// Upload an image to a registry
    Push(push::Arguments),
    /// Remove images
    #[command(visible_alias = "remove")]
    Rm(rm::Arguments),
    /// Save images to a tar archive
    Save(save::Arguments),
    /// Create a tag that refers to an image
    Tag(tag::Arguments),
}

impl Command {
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Build(arguments) => crate::run(context, *arguments).await,
            Self::History(arguments) => history::run(context, arguments).await,
            Self::Import(arguments) => import::run(context, arguments).await,
            Self::Prune(arguments) => prune::run(context, arguments).await,
            Self::Push(arguments) => push::run(context, arguments).await,
            Self::Save(arguments) => save::run(context, arguments).await,
            Self::Inspect(arguments) => inspect::run(context, arguments).await,
            Self::Load(arguments) => load::run(context, arguments).await,
            Self::Ls(arguments) => ls::run(context, arguments).await,
            Self::Pull(arguments) => pull::run(context, arguments).await,
            Self::Rm(arguments) => rm::run(context, arguments).await,
            Self::Tag(arguments) => tag::run(context, arguments).await,
        }
    }
}
