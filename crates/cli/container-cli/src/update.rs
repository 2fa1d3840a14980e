//! `update` and `rename`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, combine_failures};
use engine_json::container::UpdateResponse;
use flags::container::UpdateFlags;

use crate::lifecycle::route;

/// Arguments of `update` and `rename`.
#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub struct Arguments {
    /// Names or ids of containers
    #[arg(value_name = "CONTAINER", required = true)]
    containers: Vec<String>,
    #[command(flatten)]
    change: UpdateFlags,
}

/// Arguments of `rename`.
#[derive(Debug, Args)]
pub struct Rename {
    /// The container
    #[arg(value_name = "CONTAINER")]
    old: String,
    /// The new name
    #[arg(value_name = "NAME")]
    new: String,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let body = arguments.change.body()?;
    let (mut warnings, mut failures) = (Vec::new(), Vec::new());
    for name in &arguments.containers {
        match context.engine.post::<UpdateResponse>(route(name, "update"), &body).await {
            Ok(response) => {
                context.console.write_line(name)?;
                warnings.extend(response.warnings);
            }
            Err(error) => failures.push(error.to_string()),
        }
    }
    for warning in warnings {
        context.console.write_line(&warning)?;
    }
    combine_failures(&failures)
}

pub(crate) async fn rename(context: &mut Context, arguments: Rename) -> Result<()> {
    let (old, new) = (arguments.old.trim(), arguments.new.trim());
    if old.is_empty() || new.is_empty() {
        bail!("Error: Neither old nor new names may be empty");
    }
    if let Err(error) = context.engine.post_empty(route(old, "rename").with("name", new)).await {
        bail!("{error}\nError: failed to rename container named {old}");
    }
    Ok(())
}
