//! `logs`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, parse_timestamp};
use engine_json::Channel;
use engine_json::container::Inspect;

use crate::lifecycle::route;

/// Arguments of `logs`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The container, or a service for all its replicas
    pub container: String,
    /// Show extra details provided to logs
    #[arg(long)]
    pub details: bool,
    /// Follow log output
    #[arg(short, long)]
    pub follow: bool,
    /// Show output since a timestamp, or for a duration such as `10m`
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Number of lines to show from the end of the logs
    #[arg(short = 'n', long, value_name = "COUNT", default_value = "all", allow_negative_numbers = true)]
    pub tail: String,
    /// Show timestamps
    #[arg(short, long)]
    pub timestamps: bool,
    /// Show output before a timestamp, or a duration such as `10m` ago
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let container: Inspect = context.engine.get(route(&arguments.container, "json")).await?;
    let mut route = Route::new(format!("/containers/{}/logs", container.id))
        .with_flag("details", arguments.details)
        .with_flag("follow", arguments.follow);
    let now = context.console.now();
    for (key, text) in [("since", &arguments.since), ("until", &arguments.until)] {
        if let Some(text) = text {
            route = route.with(key, parse_timestamp(text, now)?);
        }
    }
    let route = route
        .with("stderr", "1")
        .with("stdout", "1")
        .with("tail", &arguments.tail)
        .with_flag("timestamps", arguments.timestamps);
    let mut lines = context.engine.get_stream(route).await?;
    if container.config.tty {
        while let Some(bytes) = lines.next_chunk().await? {
            context.console.write_bytes(&bytes)?;
        }
        return Ok(());
    }
    while let Some((channel, payload)) = lines.next_frame().await? {
        match channel {
            Channel::Stdin | Channel::Stdout => context.console.write_bytes(&payload)?,
            Channel::Stderr => context.console.write_error_bytes(&payload),
            Channel::SystemError => bail!("{}", String::from_utf8_lossy(&payload).trim()),
        }
    }
    Ok(())
}
