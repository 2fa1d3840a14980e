//! `why`

use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use client::{Context, EngineClient, ExitError};
use engine_json::Time;
use format::Listing;
use problem::{Problem, ProblemList};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::problems::{fetch, incomplete_note, render};

/// The time in which a new leader, or a node that has just joined, completes the list.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

const COLUMNS: &[(&str, &str)] =
    &[("Severity", "SEVERITY"), ("Kind", "KIND"), ("Object", "OBJECT"), ("Cause", "CAUSE")];
const EXTRA: &[(&str, &str)] = &[("ID", "ID"), ("Stack", "STACK"), ("Since", "SINCE"), ("Remedy", "REMEDY")];

/// Arguments of `why`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Show only the problems of this service
    #[arg(value_name = "SERVICE")]
    service: Option<String>,
    /// Format each problem with a Go template or `table TEMPLATE`, or the whole list as `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

/// Prints the problems, and fails unless there are known to be none but risks.
pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let list = conclusive_list(&context.engine, arguments.service.as_deref()).await?;
    context.console.write(&match arguments.format.as_deref() {
        Some("json") => format::object(&serde_json::to_value(&list)?, "json")? + "\n",
        Some(format) => {
            let rows = list.problems.iter().map(row).collect();
            Listing { columns: COLUMNS, extra: EXTRA, rows }.render(Some(format))?
        }
        None if list.is_healthy() && list.problems.is_empty() => "No problems.\n".to_owned(),
        None => render(&list.problems),
    })?;
    match list.incomplete.as_str() {
        _ if list.is_healthy() => Ok(()),
        "" => Err(ExitError::silent(1).into()),
        reason => Err(ExitError { code: 1, message: incomplete_note(reason) }.into()),
    }
}

fn row(problem: &Problem) -> Value {
    json!({
        "ID": problem.id,
        "Severity": problem.severity,
        "Kind": problem.kind,
        "Object": problem.object.to_string(),
        "Stack": problem.object.stack,
        "Since": Time::from_nanoseconds(problem.since.saturating_mul(1_000_000)).to_string(),
        "Cause": problem.cause,
        "Remedy": problem.remedy.text,
    })
}

/// Waits briefly while the list is both empty and incomplete.
async fn conclusive_list(engine: &EngineClient, service: Option<&str>) -> Result<ProblemList> {
    let deadline = Instant::now() + COMPLETION_TIMEOUT;
    loop {
        let list = fetch(engine, service).await?;
        let list =
            list.context("this daemon lists no problems: upgrade it, or use `drover service why SERVICE`")?;
        if list.is_healthy() || !list.problems.iter().all(Problem::is_risk) || Instant::now() >= deadline {
            return Ok(list);
        }
        sleep(POLL_INTERVAL).await;
    }
}
