//! `stack cancel`

use anyhow::{Result, ensure};
use clap::Args;
use client::Context;
use engine_json::ReleaseState;

use super::release;

/// Arguments of `stack cancel`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the stack
    stack: String,
    /// The revision or id of a release; by default, all that are queued or running
    release: Option<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let stack = &arguments.stack;
    let mut releases = release::select(context, stack, arguments.release.as_deref()).await?;
    releases.retain(|release| arguments.release.is_some() || !release.state.has_ended());
    ensure!(!releases.is_empty(), "stack {stack} has no queued or running release");
    let mut failures = Vec::new();
    // The end of a release would start the next one.
    for release in releases.iter().rev() {
        let release = release::cancel(context, release).await?;
        let name = release::name(&release);
        if release.state != ReleaseState::Cancelled {
            failures.push(format!("release {name} has already ended: {}", release.state.as_str()));
        } else if release.revision.is_some() {
            context.console.write_line(&format!(
                "Cancelled release {name}. Its running tasks continue; `drover stack rollback {stack}` undoes its updates"
            ))?;
        } else {
            context.console.write_line(&format!("Cancelled release {name}"))?;
        }
    }
    client::combine_failures(&failures)
}
