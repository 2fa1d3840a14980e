//! `stack export`

use anyhow::Result;
use clap::Args;
use client::Context;
use compose::export::{Objects, export};

use super::state::StackState;

/// Arguments of `stack export`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the stack
    stack: String,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let stack = &arguments.stack;
    let StackState { networks, secrets, configs, services } = &StackState::fetch(context, stack).await?;
    let export = export(Objects { stack, services, networks, secrets, configs })?;
    context.console.write(&export.file)?;
    for warning in &export.warnings {
        context.console.write_error_line(&format!("warning: {warning}"));
    }
    Ok(())
}
