//! `why`

use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use client::{Context, EngineClient, ExitError};
use problem::ProblemList;
use tokio::time::{Instant, sleep};

use crate::{fetch, incomplete_note, render};

/// The time in which a new leader, or a node that has just joined, completes the list.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Arguments of `why`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Show only the problems of this service
    #[arg(value_name = "SERVICE")]
    service: Option<String>,
    /// Format the whole list with a Go template, or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

/// Prints the problems, and fails unless there are known to be none.
pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let list = conclusive_list(&context.engine, arguments.service.as_deref()).await?;
    context.console.write(&match &arguments.format {
        Some(format) => format::object(&serde_json::to_value(&list)?, format)? + "\n",
        None if list.is_healthy() => "No problems.\n".to_owned(),
        None => render(&list.problems),
    })?;
    match list.incomplete.as_str() {
        _ if list.is_healthy() => Ok(()),
        "" => Err(ExitError::silent(1).into()),
        reason => Err(ExitError { code: 1, message: incomplete_note(reason) }.into()),
    }
}

/// Waits briefly while the list is both empty and incomplete.
async fn conclusive_list(engine: &EngineClient, service: Option<&str>) -> Result<ProblemList> {
    let deadline = Instant::now() + COMPLETION_TIMEOUT;
    loop {
        let list = fetch(engine, service).await?;
        let list =
            list.context("this daemon lists no problems: upgrade it, or use `drover service why SERVICE`")?;
        if list.is_healthy() || !list.problems.is_empty() || Instant::now() >= deadline {
            return Ok(list);
        }
        sleep(POLL_INTERVAL).await;
    }
}
