//! `diff`

use anyhow::Result;
use clap::Args;
use client::Context;
use engine_json::container::{ChangeKind, FilesystemChange};

use crate::lifecycle::route;

/// Arguments of `diff`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The container
    container: String,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let changes: Option<Vec<FilesystemChange>> =
        context.engine.get(route(&arguments.container, "changes")).await?;
    let line = |FilesystemChange { kind, path }: &FilesystemChange| {
        let letter = match kind {
            ChangeKind::Modified => 'C',
            ChangeKind::Added => 'A',
            ChangeKind::Deleted => 'D',
        };
        format!("{letter} {path}\n")
    };
    let lines: String = changes.iter().flatten().map(line).collect();
    Ok(context.console.write(&lines)?)
}
