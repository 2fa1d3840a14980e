//! `image load` and `load`

use std::path::PathBuf;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::{Context, Route};
use container_cli::progress::{self, ProgressOutput};

/// Arguments of `image load` and `load`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Read from a file, instead of standard input
    #[arg(short, long, value_name = "FILE")]
    input: Option<PathBuf>,
    /// Load only the variant for this platform, such as `linux/amd64`
    #[arg(long, default_value = "", hide_default_value = true)]
    platform: String,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let quiet = arguments.quiet || !context.console.is_terminal();
    let route = Route::new("/images/load").with("quiet", if quiet { "1" } else { "0" });
    let route =
        if arguments.platform.is_empty() { route } else { route.with("platform", &arguments.platform) };
    let kind = "application/x-tar";
    let lines = match &arguments.input {
        Some(path) => {
            let file =
                tokio::fs::File::open(path).await.with_context(|| format!("open {}", path.display()))?;
            context.engine.post_stream(route, kind, file).await?
        }
        None if context.console.is_input_terminal() => {
            bail!("requested load from stdin, but stdin is empty");
        }
        None => {
            let input = context.console.reader();
            context.engine.post_stream(route, kind, input).await?
        }
    };
    // With `quiet`, the daemon sends only the names, which are the result.
    progress::show_progress(&mut context.console, lines, ProgressOutput::Stdout).await.map(drop)
}
