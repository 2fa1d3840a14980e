//! `backup cat`

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use client::{Context, Route, percent_encode};

/// Arguments of `backup cat`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The volume, or the path of a host directory
    #[arg(value_parser = container_cli::parse_binding_name)]
    volume: String,
    /// The path of the file within the volume; omit it for a dump
    path: Option<String>,
    /// The backup: its id, or the newest before a time or an age such as 2h; by default, the newest
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// The node whose copy was saved, if there are several
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
    /// Write to a file instead of standard output
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Arguments { volume, path, at, from, output } = arguments;
    let route = Route::new(format!("/drover/volumes/{}/backup-file", percent_encode(&volume)))
        .with("path", path.unwrap_or_default())
        .with("at", at.unwrap_or_default())
        .with("from", from.unwrap_or_default());
    let (_, content) = context.engine.download(route).await?;
    container_cli::export::write(context, content, output).await
}
