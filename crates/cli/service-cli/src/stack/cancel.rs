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
    /// Also stop the running jobs that have no schedule; a migration may be left half applied
    #[arg(long, conflicts_with = "release")]
    stop_jobs: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let stack = &arguments.stack;
    let mut releases = if arguments.stop_jobs {
        // A job may outlast its release, and `docker stack deploy` makes none.
        release::list(context, stack).await?.unwrap_or_default()
    } else {
        release::select(context, stack, arguments.release.as_deref()).await?
    };
    releases.retain(|release| arguments.release.is_some() || !release.state.has_ended());
    ensure!(arguments.stop_jobs || !releases.is_empty(), "stack {stack} has no queued or running release");
    let continuing = if arguments.stop_jobs { "replicas" } else { "tasks" };
    let mut failures = Vec::new();
    // The end of a release would start the next one.
    for release in releases.iter().rev() {
        let release = release::cancel(context, release).await?;
        let name = release::name(&release);
        if release.state != ReleaseState::Cancelled {
            failures.push(format!("release {name} has already ended: {}", release.state.as_str()));
        } else if release.revision.is_some() {
            context.console.write_line(&format!(
                "Cancelled release {name}. Its running {continuing} continue; `drover stack rollback {stack}` undoes its updates"
            ))?;
        } else {
            context.console.write_line(&format!("Cancelled release {name}"))?;
        }
    }
    if arguments.stop_jobs {
        let jobs = release::stop_jobs(context, stack).await?;
        ensure!(
            !releases.is_empty() || !jobs.is_empty(),
            "stack {stack} has no unfinished release and no running job"
        );
        for job in jobs {
            context.console.write_line(&format!("Stopping job {job}"))?;
        }
    }
    client::combine_failures(&failures)
}
