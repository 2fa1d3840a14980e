//! `service run`

use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use client::{Context, ExitError, Route};
use container_cli::one_off::{self, OneOffFlags};
use engine_json::{Run, RunCreated, Service};
use format::{escape, short_id};

use super::converge::{last_output, poll, until_interrupted};
use super::{fetch_existing, schedule};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The exit status of `timeout(1)`.
const EXIT_TIMED_OUT: u8 = 124;

/// Arguments of `service run`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name or id of a service; without a command, of a scheduled job
    service: String,
    /// Print the number of the run, and do not wait for its end
    #[arg(short, long, conflicts_with = "command")]
    detach: bool,
    /// Suppress progress output
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    one_off: OneOffFlags,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if let Some(request) = arguments.one_off.into_request()? {
        return one_off::run(context, &arguments.service, &request).await;
    }
    let service = fetch_existing(context, &arguments.service).await?;
    let response =
        context.engine.post_empty(Route::new(format!("/drover/services/{}/run", service.id))).await?;
    let RunCreated { number } = serde_json::from_slice(&response)?;
    if arguments.detach {
        return Ok(context.console.write_line(&number.to_string())?);
    }
    let status_command = format!("drover service ps {}", service.spec.name);
    until_interrupted(context, &status_command, tokio::signal::ctrl_c(), async |context| {
        wait(context, &service, number, arguments.quiet).await
    })
    .await
}

async fn wait(context: &mut Context, service: &Service, number: u32, is_quiet: bool) -> Result<()> {
    let name = &service.spec.name;
    let mut shown = String::new();
    loop {
        let run = fetch(context, service, number).await;
        let run = run.with_context(|| format!("the result of run {number} of {name} is unknown"))?;
        let line = describe(name, &run);
        let status = exit_status(&run);
        if let Some(code @ 1..) = status {
            if let Some(id) = run.tasks.first()
                && let Ok(task) = context.engine.get(Route::new(format!("/tasks/{id}"))).await
            {
                last_output::print(context, name, &task).await;
            }
            return Err(ExitError { code, message: line }.into());
        }
        if !is_quiet && line != shown {
            context.console.write_line(&line)?;
        }
        if status.is_some() {
            return Ok(());
        }
        shown = line;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn fetch(context: &Context, service: &Service, number: u32) -> Result<Run> {
    let runs = poll::retry(|| schedule::fetch_runs(context, service)).await?;
    runs.into_iter().find(|run| run.number == number).context("it is no longer listed")
}

/// Returns the exit status for a run that has ended. A stopped program may have exited with 0, which is no success.
fn exit_status(run: &Run) -> Option<u8> {
    match run.state.as_str() {
        "queued" | "running" | "stopping" => None,
        "completed" => Some(0),
        "failed" => Some(run.exit_code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1).max(1)),
        "timed_out" => Some(EXIT_TIMED_OUT),
        _ => Some(1),
    }
}

fn describe(name: &str, run: &Run) -> String {
    let mut text = format!("{name}: run {} {}", run.number, schedule::state_text(&run.state));
    if let Some(end) = run.started_at.and(run.finished_at) {
        text += &format!(" after {}", schedule::run_duration(run, end));
    }
    if !run.message.is_empty() {
        text += &format!(": {}", escape::line(&run.message));
    }
    if let Some(task) = run.exit_code.and(run.tasks.first()) {
        text += &format!("; `drover service logs {}` shows its output", short_id(task));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{responses, run};

    #[tokio::test]
    async fn only_the_completion_of_its_own_run_is_a_success() {
        for (number, state, exit_code, expected) in [
            (7, "completed", Some(0), 0),
            (7, "failed", Some(3), 3),
            (7, "failed", Some(0), 1),
            (7, "failed", Some(256), 1),
            (7, "failed", None, 1),
            (7, "timed_out", Some(0), 124),
            (7, "replaced", Some(0), 1),
            (7, "skipped", None, 1),
            (8, "completed", Some(0), 1),
        ] {
            let manager = responses([
                ("GET /services/dump", json!({"ID": "s1"})),
                ("POST /drover/services/s1/run", json!({"Number": 7})),
                (
                    "GET /drover/services/s1/runs",
                    json!([{"Number": number, "State": state, "ExitCode": exit_code}]),
                ),
            ]);

            assert_eq!(run("service run dump", manager).await.code, expected, "{state} {exit_code:?}");
        }
    }
}
