//! `volume`: this node's volumes.

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand};
use client::{Context, Route, for_each_name, parse_filters, percent_encode, percent_encode_path};
use engine_json::container::{Volume, VolumeBody, VolumeImported, VolumesPruned};
use flags::text::pairs;
use serde_json::json;

use crate::volume_binding::{self, Bind, Move};
pub use crate::volume_list::row;
use crate::volume_list::{self, Inspect, Ls};
use crate::{export, prune};

/// Commands that manage volumes.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Choose the node whose copy of a volume replicas use
    Bind(Bind),
    /// Create a volume
    Create(Create),
    /// Export the content of a volume as a tar archive
    Export(Export),
    /// Import a tar archive into a volume
    Import(Import),
    /// Display detailed information on volumes
    Inspect(Inspect),
    /// List volumes
    #[command(visible_alias = "list")]
    Ls(Ls),
    /// Move a volume to another node
    Move(Move),
    /// Remove unused volumes
    Prune(Prune),
    /// Restore a volume from a backup, and keep its former copy
    Restore(volume_binding::Restore),
    /// Undo a restore: return to the former copies, and keep the restored ones
    Revert(volume_binding::Revert),
    /// Remove volumes
    #[command(visible_alias = "remove")]
    Rm(Rm),
}

impl Command {
    /// Runs the command.
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Bind(arguments) => volume_binding::bind(context, arguments).await,
            Self::Create(arguments) => create(context, arguments).await,
            Self::Export(arguments) => export_volume(context, arguments).await,
            Self::Import(arguments) => import_volume(context, arguments).await,
            Self::Inspect(arguments) => volume_list::inspect(context, arguments).await,
            Self::Ls(arguments) => volume_list::list(context, arguments).await,
            Self::Move(arguments) => volume_binding::move_volume(context, arguments).await,
            Self::Prune(arguments) => prune_volumes(context, arguments).await,
            Self::Restore(arguments) => volume_binding::restore(context, arguments).await,
            Self::Revert(arguments) => volume_binding::revert(context, arguments).await,
            Self::Rm(arguments) => remove(context, arguments).await,
        }
    }
}

/// Arguments of `volume create`.
#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub struct Create {
    /// The name; a random one by default
    #[arg(value_name = "VOLUME")]
    name: Option<String>,
    /// The driver
    #[arg(short, long, value_name = "DRIVER", default_value = "local")]
    driver: String,
    /// Set a label
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Set a driver option
    #[arg(short, long, value_name = "KEY=VALUE")]
    opt: Vec<String>,
}

/// Arguments of `volume rm`.
#[derive(Debug, Args)]
pub struct Rm {
    /// Names of volumes
    #[arg(value_name = "VOLUME", required = true)]
    volumes: Vec<String>,
    /// Do not fail if a volume does not exist
    #[arg(short, long)]
    force: bool,
    /// The node of the volumes, by name or id; by default, the only one that has the name. A worker has only its own
    #[arg(long, value_name = "NODE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    node: Option<String>,
    /// Also delete a volume that a service uses, whose replicas then start without that data
    #[arg(long)]
    discard: bool,
}

/// Arguments of `volume prune`.
#[derive(Debug, Args)]
pub struct Prune {
    /// Remove all unused volumes, not just anonymous ones
    #[arg(short, long)]
    all: bool,
    /// Only those that match, such as `label=KEY`
    #[arg(long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Do not prompt for confirmation
    #[arg(short, long)]
    force: bool,
}

/// Arguments of `volume export`.
#[derive(Debug, Args)]
pub struct Export {
    /// The volume
    volume: String,
    /// The node of the volume, by name or id; by default, the node of the daemon, or else that of the bound or only
    /// copy. Other nodes are reached through a manager
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Write to a file, instead of standard output
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// Arguments of `volume import`.
#[derive(Debug, Args)]
pub struct Import {
    /// The volume, which is created if it does not exist; one that is not empty requires --merge
    volume: String,
    /// Set a label of the new volume
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<String>,
    /// Keep the content of the volume, except files that the archive replaces
    #[arg(long)]
    merge: bool,
    /// The node of the volume, by name or id; by default, the node of the daemon. Other nodes are reached through a
    /// manager
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Read from a file, instead of standard input
    #[arg(short, long, value_name = "FILE")]
    input: Option<PathBuf>,
}

async fn create(context: &mut Context, arguments: Create) -> Result<()> {
    let body = VolumeBody {
        driver: arguments.driver,
        driver_opts: pairs(&arguments.opt),
        labels: pairs(&arguments.label),
        name: arguments.name.unwrap_or_default(),
    };
    let volume: Volume = context.engine.post(Route::new("/volumes/create"), &body).await?;
    Ok(context.console.write_line(&volume.name)?)
}

async fn remove(context: &mut Context, arguments: Rm) -> Result<()> {
    for_each_name(context, &arguments.volumes, async |context, name| {
        let with_flags =
            |route: Route| route.with_flag("force", arguments.force).with_flag("discard", arguments.discard);
        let encoded = percent_encode(name);
        let response = if let Some(node) = &arguments.node {
            let route = Route::new(format!("/drover/volumes/{encoded}/remove")).with("node", node);
            context.engine.post_empty(with_flags(route)).await?
        } else {
            let route = Route::new(format!("/volumes/{encoded}")).with_flag("locate", true);
            context.engine.delete(with_flags(route)).await?
        };
        volume_binding::print_warnings(context, &response);
        Ok(context.console.write_line(name)?)
    })
    .await
}

async fn prune_volumes(context: &mut Context, arguments: Prune) -> Result<()> {
    let mut filters = parse_filters(&arguments.filter)?;
    if arguments.all {
        if filters.has("all") {
            bail!("conflicting options: cannot specify both --all and --filter all=1");
        }
        filters.add("all", "true");
    }
    let which = if arguments.all { "all" } else { "anonymous" };
    let question = format!(
        "WARNING! This will remove {which} local volumes not used by at least one container.\nAre you sure you want to continue?"
    );
    if !arguments.force && !context.console.confirm(&question).await? {
        return Ok(());
    }
    let route = Route::new("/volumes/prune").with_filters(&filters);
    let pruned: VolumesPruned = context.engine.post(route, &json!({})).await?;
    prune::print_removed(context, "Deleted Volumes:", &pruned.volumes_deleted)?;
    prune::print_reclaimed(context, pruned.space_reclaimed)
}

async fn export_volume(context: &mut Context, arguments: Export) -> Result<()> {
    export::refuse_terminal(context, arguments.output.is_some())?;
    let route = Route::new(format!("/drover/volumes/{}/export", percent_encode_path(&arguments.volume)));
    let route = with_node(route, arguments.node.as_deref()).with_flag("locate", arguments.node.is_none());
    let (headers, archive) = context.engine.download(route).await?;
    if let Some(warning) = headers.get("Drover-Warning") {
        context
            .console
            .write_error_line(&format!("WARNING: {}", String::from_utf8_lossy(warning.as_bytes())));
    }
    export::write(context, archive, arguments.output).await
}

async fn import_volume(context: &mut Context, arguments: Import) -> Result<()> {
    let route = Route::new(format!("/drover/volumes/{}/import", percent_encode_path(&arguments.volume)));
    let route = with_node(route, arguments.node.as_deref()).with_flag("merge", arguments.merge);
    let labels = pairs(&arguments.label);
    let route = if labels.is_empty() { route } else { route.with("labels", json!(labels).to_string()) };
    let kind = "application/x-tar";
    let mut response = match &arguments.input {
        Some(path) => {
            let file =
                tokio::fs::File::open(path).await.with_context(|| format!("open {}", path.display()))?;
            context.engine.post_stream(route, kind, file).await?
        }
        None if context.console.is_input_terminal() => {
            bail!("there is no archive on standard input: redirect it, or use -i FILE")
        }
        None => {
            let input = context.console.reader();
            context.engine.post_stream(route, kind, input).await?
        }
    };
    // The response ends once the daemon has read the archive.
    let mut body = Vec::new();
    while let Some(chunk) = response.next_chunk().await? {
        body.extend_from_slice(&chunk);
    }
    let imported: VolumeImported = serde_json::from_slice(&body).unwrap_or_default();
    for warning in imported.warnings {
        context.console.write_error_line(&format!("WARNING: {warning}"));
    }
    Ok(context.console.write_line(&arguments.volume)?)
}

fn with_node(route: Route, node: Option<&str>) -> Route {
    match node {
        Some(node) => route.with("node", node),
        None => route,
    }
}
