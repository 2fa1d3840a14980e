//! `volume move`, `restore`, `revert` and `bind`: the commands that change which copy of a volume replicas use.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use client::{Context, Route, operation, percent_encode};
use engine_json::VolumeRevert;
use serde_json::Value;

use crate::restore_preview;

/// Arguments of `volume move`.
#[derive(Debug, Args)]
pub struct Move {
    /// The volume
    volume: String,
    /// The new node of the volume, by name or id
    node: String,
    /// The node that has the volume; by default, the one whose copy replicas use, or the only one
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
}

/// Arguments of `volume bind`.
#[derive(Debug, Args)]
pub struct Bind {
    /// The volume, or the path of a host directory
    volume: String,
    /// The node whose copy replicas use from now on, by name or id; nothing is copied or removed
    node: String,
    /// The node whose copy the replicas use now, if several copies are bound
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
    /// Leave the present data of the replicas behind, or start them on an empty volume
    #[arg(short, long)]
    force: bool,
}

/// Arguments of `volume restore`.
#[derive(Debug, Args)]
pub struct Restore {
    /// The volume, or the path of a host directory; those that were saved with it are restored too
    #[arg(value_parser = parse_binding_name)]
    volume: String,
    /// The backup: its id, or the newest before a time or an age such as 2h; by default, the newest
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// The node that gets the volume; by default, its present node, or one that accepts its replicas
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// The node whose copy was saved, if there are several
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
    /// Create a volume of this name instead, and leave the replicas as they are
    #[arg(long = "as", value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    new_name: Option<String>,
    /// Replace the content of another volume instead, such as that of staging, and restart its replicas
    #[arg(long, value_name = "VOLUME", conflicts_with = "new_name", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    into: Option<String>,
    /// Leave the volumes that were saved with it as they are
    #[arg(long)]
    only: bool,
    /// Only list what would be restored
    #[arg(long)]
    dry_run: bool,
}

/// Returns the name of a volume as it is, and a path in the form in which bindings have it.
pub fn parse_binding_name(text: &str) -> std::io::Result<String> {
    if !text.starts_with(['/', '.']) && !text.contains('/') {
        return Ok(text.to_owned());
    }
    Ok(PathBuf::from_iter(std::path::absolute(text)?.components()).display().to_string())
}

/// Arguments of `volume revert`.
#[derive(Debug, Args)]
pub struct Revert {
    /// The former copies that a restore has printed, such as `data.copy-ID`
    #[arg(value_name = "COPY", required = true)]
    copies: Vec<String>,
    /// The node that has them
    #[arg(long, value_name = "NODE")]
    node: String,
}

pub(crate) async fn restore(context: &mut Context, arguments: Restore) -> Result<()> {
    let Restore { volume, at, node, from, new_name, into, only, dry_run } = arguments;
    let route = route(&volume, "restore", &node.unwrap_or_default(), from)
        .with("at", at.unwrap_or_default())
        .with("as", new_name.unwrap_or_default())
        .with("into", into.unwrap_or_default())
        .with_flag("only", only);
    if dry_run {
        return restore_preview::print(context, route).await;
    }
    // The restore reports errors itself.
    let _unlisted = restore_preview::announce(context, route.clone()).await;
    let lines = context.engine.post_lines(route).await?;
    let messages = operation::follow(&mut context.console, lines).await?;
    print_messages(context, messages)
}

/// Lets the standby of a volume take over from a node that is being retired, and shows the progress.
pub async fn run_takeover(context: &mut Context, volume: &str, from: String) -> Result<()> {
    let request = route(volume, "restore", "", Some(from)).with_flag("retire", true);
    let lines = context.engine.post_lines(request).await?;
    let messages = operation::follow(&mut context.console, lines).await?;
    print_messages(context, messages)
}

pub(crate) async fn revert(context: &mut Context, Revert { copies, node }: Revert) -> Result<()> {
    let request = VolumeRevert { node, copies };
    let messages = operation::run(context, Route::new("/drover/volumes/revert"), &request).await?;
    print_messages(context, messages)
}

fn print_messages(context: &mut Context, messages: Vec<String>) -> Result<()> {
    for message in messages {
        context.console.write_line(&message)?;
    }
    Ok(())
}

pub(crate) async fn move_volume(context: &mut Context, arguments: Move) -> Result<()> {
    let Move { volume, node, from } = arguments;
    run_move(context, &volume, &node, &[], from).await?;
    Ok(context.console.write_line(&volume)?)
}

/// Moves a volume to a node, or else to the first fallback that accepts it, and shows the progress.
pub async fn run_move(
    context: &mut Context,
    volume: &str,
    node: &str,
    fallbacks: &[String],
    from: Option<String>,
) -> Result<()> {
    let request = route(volume, "move", node, from).with_flag("progress", true);
    let request = fallbacks.iter().fold(request, |request, id| request.with("fallback", id.as_str()));
    let lines = context.engine.post_lines(request).await?;
    operation::follow::<()>(&mut context.console, lines).await?;
    Ok(())
}

pub(crate) async fn bind(context: &mut Context, arguments: Bind) -> Result<()> {
    let Bind { volume, node, from, force } = arguments;
    let response =
        context.engine.post_empty(route(&volume, "bind", &node, from).with_flag("force", force)).await?;
    print_warnings(context, &response);
    Ok(context.console.write_line(&volume)?)
}

/// Prints the warnings of a response that may have no body.
pub fn print_warnings(context: &mut Context, response: &[u8]) {
    let response: Value = serde_json::from_slice(response).unwrap_or_default();
    for warning in response["Warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        context.console.write_error_line(&format!("WARNING: {warning}"));
    }
}

fn route(volume: &str, operation: &str, node: &str, from: Option<String>) -> Route {
    let path = format!("/drover/volumes/{}/{operation}", percent_encode(volume));
    Route::new(path).with("node", node).with("from", from.unwrap_or_default())
}
