//! `builder`: the build cache of this node.

use anyhow::Result;
use clap::{Args, Subcommand};
use client::{Context, Route, parse_filters};
use container_cli::prune::print_reclaimed;
use engine_json::container::BuildCachePruned;

/// Commands that build images and manage the build cache.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Build an image from a Dockerfile
    Build(Box<crate::Arguments>),
    /// Remove the build cache
    Prune(Prune),
}

/// Arguments of `builder prune`.
#[derive(Debug, Args)]
pub struct Prune {
    /// Accepted for compatibility: the whole cache is removed in any case
    #[arg(short, long)]
    all: bool,
    /// Only steps that match, such as `until=24h`
    #[arg(long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Do not prompt for confirmation
    #[arg(short, long)]
    force: bool,
    /// Keep the most recently used steps up to this size, such as `2g`
    #[arg(long, value_name = "SIZE", value_parser = format::size::parse)]
    keep_storage: Option<i64>,
}

impl Command {
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Build(arguments) => crate::run(context, *arguments).await,
            Self::Prune(arguments) => prune(context, arguments).await,
        }
    }
}

async fn prune(context: &mut Context, arguments: Prune) -> Result<()> {
    let filters = parse_filters(&arguments.filter)?;
    let question = "WARNING! This will remove the build cache.\nAre you sure you want to continue?";
    if !arguments.force && !context.console.confirm(question).await? {
        return Ok(());
    }
    let route = Route::new("/build/prune").with_filters(&filters);
    let route = arguments
        .keep_storage
        .iter()
        .fold(route, |route, bytes| route.with("keep-storage", bytes.to_string()));
    let pruned: BuildCachePruned = context.engine.post(route, &serde_json::json!({})).await?;
    print_reclaimed(context, pruned.space_reclaimed)
}
