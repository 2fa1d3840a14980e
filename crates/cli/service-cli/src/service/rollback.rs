//! `service rollback`

use anyhow::Result;
use clap::Args;
use client::Context;

use super::{ConvergeOptions, UpdateKind, converge, fetch_existing, submit_update};

/// Arguments of `service rollback`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The service's name or id
    service: String,
    #[command(flatten)]
    waiting: ConvergeOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    roll_back(context, &arguments.service, &arguments.waiting).await
}

/// Reverts the last update of a service.
pub(super) async fn roll_back(context: &mut Context, name: &str, options: &ConvergeOptions) -> Result<()> {
    let service = fetch_existing(context, name).await?;
    submit_update(context, &service, &service.spec, UpdateKind::Rollback).await?;
    context.console.write_line(name)?;
    if options.is_detached() {
        return Ok(());
    }
    converge::wait_for_rollback(context, name, options).await
}
