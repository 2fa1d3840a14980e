//! `stack export`

use anyhow::Result;
use clap::Args;
use client::Context;
use compose::export::{Objects, export, is_pinned};
use serde_json::json;

use super::prepare::fingerprint;
use super::risks::export_warnings;
use super::state::StackState;

/// Arguments of `stack export`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the stack
    stack: String,
    #[arg(skip)]
    pub(super) output: Output,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Output {
    #[default]
    File,
    /// JSON for the web interface, with the index that a plan has while the stack is unchanged.
    Editor,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let stack = &arguments.stack;
    let state = StackState::fetch(context, stack).await?;
    let StackState { networks, secrets, configs, services } = &state;
    let export = export(Objects { stack, services, networks, secrets, configs })?;
    let text = match arguments.output {
        Output::File => export.file,
        Output::Editor => {
            let is_pinned = services.iter().all(|service| is_pinned(&service.spec));
            json!({"File": export.file, "Index": fingerprint(&state), "IsPinned": is_pinned}).to_string()
        }
    };
    context.console.write(&text)?;
    let of_secrets = if arguments.output == Output::File { export_warnings(&state) } else { Vec::new() };
    for warning in export.warnings.iter().chain(&of_secrets) {
        context.console.write_error_line(&format!("warning: {warning}"));
    }
    Ok(())
}
