//! `why`

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use client::{Context, EngineClient, ExitError, Route, percent_encode_path};
use engine_json::{Explanation, Time};
use format::Listing;
use problem::{Problem, ProblemList, Severity};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::problems::{fetch, incomplete_note, silence, text};

/// The time in which a new leader, or a node that has just joined, completes the list.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

const COLUMNS: &[(&str, &str)] =
    &[("Severity", "SEVERITY"), ("Kind", "KIND"), ("Object", "OBJECT"), ("Cause", "CAUSE")];
const EXTRA: &[(&str, &str)] = &[("ID", "ID"), ("Stack", "STACK"), ("Since", "SINCE"), ("Remedy", "REMEDY")];

/// Arguments of `why`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Show only the problems of this service, stack, node or host name of a route
    #[arg(value_name = "SERVICE")]
    service: Option<String>,
    #[command(flatten)]
    silence: silence::SilenceArguments,
    /// Show and count only the problems of at least this severity; for a silence, the highest one that it covers
    #[arg(long, value_name = "SEVERITY", value_parser = ["warning", "critical"])]
    severity: Option<String>,
    /// Format each problem with a Go template or `table TEMPLATE`, or the whole list as `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

/// Prints the problems, and fails unless there are known to be none but risks.
pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if !arguments.silence.words.is_empty() {
        ensure!(
            arguments.service.as_deref() == Some("silence"),
            "`drover why` takes one name, or `silence` and its arguments"
        );
        return silence::run(
            context,
            arguments.silence,
            arguments.severity.as_deref(),
            arguments.format.as_deref(),
        )
        .await;
    }
    let lowest = if arguments.severity.as_deref() == Some("critical") {
        Severity::Critical
    } else {
        Severity::Warning
    };
    let mut list = conclusive_list(&context.engine, arguments.service.as_deref(), lowest).await?;
    let hidden = list.all().filter(|it| it.severity > lowest).count();
    list.retain(|it| it.severity <= lowest);
    let screen = context.console.screen();
    context.console.write(&match arguments.format.as_deref() {
        Some("json") => format::object(&serde_json::to_value(&list)?, "json")? + "\n",
        Some(format) => {
            let rows = list.problems.iter().map(row).collect();
            Listing { columns: COLUMNS, extra: EXTRA, rows }.render(Some(format))?
        }
        None => text::page(&list, hidden, screen),
    })?;
    if arguments.format.is_none()
        && let Some(name) = &arguments.service
        && let Some(note) = unobserved(&context.engine, name).await
    {
        context.console.write_error_line(&format::escape::line(&note));
    }
    match list.incomplete.as_str() {
        _ if list.is_healthy() => Ok(()),
        "" => Err(ExitError::silent(1).into()),
        reason => Err(ExitError { code: 1, message: incomplete_note(reason) }.into()),
    }
}

/// Returns the note on the TCP ports of a service. The request fails for the name of a stack or node.
async fn unobserved(engine: &EngineClient, name: &str) -> Option<String> {
    let route = Route::new(format!("/drover/services/{}/why", percent_encode_path(name)));
    let explanation: Explanation = engine.get(route).await.ok()?;
    Some(explanation.unobserved).filter(|note| !note.is_empty())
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
async fn conclusive_list(
    engine: &EngineClient,
    service: Option<&str>,
    lowest: Severity,
) -> Result<ProblemList> {
    let deadline = Instant::now() + COMPLETION_TIMEOUT;
    loop {
        let list = fetch(engine, service).await?;
        let list = list.context("this daemon lists no problems")?;
        let has_problem = list.problems.iter().any(|it| !it.is_advisory() && it.severity <= lowest);
        if list.is_complete() || has_problem || Instant::now() >= deadline {
            return Ok(list);
        }
        sleep(POLL_INTERVAL).await;
    }
}
