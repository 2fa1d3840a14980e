//! `service run SERVICE -- COMMAND`

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use clap::Args;
use client::{Context, EngineClient, Error, ExitError, Route, percent_encode};
use engine_json::{OneOffCreated, OneOffRequest, Service, Task, TaskStatus};
use flags::container::{ClientEnvironment, EnvironmentFlags};
use format::escape;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

use crate::create::FAILED;
use crate::forward::Forwarder;
use crate::run::{attach_route, start_failure_code};
use crate::session::{self, SessionEnd, SessionOptions, SignalTarget};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A sixth of the time after which managers remove the task.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// The time for which a task may lack a node, as while a replica stops.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a request is repeated, as during an election.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The time from the end of the output within which a node reports the exit.
const REPORT_TIMEOUT: Duration = Duration::from_secs(15);
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
const REMOVED: &str = "the task was stopped: its service was removed, its node is down or drained, or it was not renewed for a minute";

/// The command of a one-off task, and its flags.
#[derive(Debug, Args)]
pub struct OneOffFlags {
    /// The command of a one-off task, and its arguments
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<String>,
    /// Replace the entrypoint; an empty one removes it
    #[arg(long, value_name = "PROGRAM")]
    entrypoint: Option<String>,
    #[command(flatten)]
    variables: EnvironmentFlags,
    /// Keep STDIN open
    #[arg(short, long)]
    interactive: bool,
    /// Use the volumes of this replica instead of the first
    #[arg(long, value_name = "NUMBER")]
    slot: Option<u32>,
    /// Allocate a pseudo-TTY
    #[arg(short, long)]
    tty: bool,
    /// The user, or `USER:GROUP`
    #[arg(short, long, value_name = "USER")]
    user: Option<String>,
    /// The working directory
    #[arg(short, long, value_name = "PATH")]
    workdir: Option<String>,
}

impl OneOffFlags {
    /// Returns the request, or `None` without a command.
    pub fn into_request(self) -> Result<Option<OneOffRequest>> {
        let directory = std::env::current_dir().unwrap_or_default();
        let variable = |name: &str| std::env::var(name).ok();
        let request = OneOffRequest {
            cmd: self.command,
            entrypoint: self.entrypoint,
            env: self.variables.list(ClientEnvironment { variable: &variable, directory: &directory })?,
            user: self.user.unwrap_or_default(),
            working_dir: self.workdir.unwrap_or_default(),
            tty: self.tty,
            open_stdin: self.interactive,
            slot: self.slot,
        };
        if request.cmd.is_empty() && request != OneOffRequest::default() {
            bail!("these flags need a command: drover service run SERVICE -- COMMAND");
        }
        Ok((!request.cmd.is_empty()).then_some(request))
    }
}

/// Runs a one-off task, and returns its exit status as an error unless it is 0.
pub async fn run(context: &mut Context, service: &str, request: &OneOffRequest) -> Result<()> {
    let is_closed = |error: &std::io::Error| error.kind() == std::io::ErrorKind::BrokenPipe;
    run_and_remove(context, service, request).await.map_err(|error| {
        if error.is::<ExitError>() || error.downcast_ref::<std::io::Error>().is_some_and(is_closed) {
            return error;
        }
        ExitError { code: FAILED, message: format!("{error:#}") }.into()
    })
}

async fn run_and_remove(context: &mut Context, service: &str, request: &OneOffRequest) -> Result<()> {
    session::check_terminal(context, request.open_stdin, request.tty)?;
    let engine = context.engine.clone();
    let id = create(&engine, service, request).await?;
    let result = tokio::select! {
        result = execute(context, &id, request) => result,
        error = renew(&engine, &id) => Err(error),
        error = wait_for_signal(SignalKind::interrupt()) => Err(error),
        error = wait_for_signal(SignalKind::terminate()) => Err(error),
    };
    // If this fails, the task expires.
    let _ = timeout(REMOVAL_TIMEOUT, engine.delete(Route::new(format!("/drover/tasks/{id}")))).await;
    result
}

async fn create(engine: &EngineClient, name: &str, request: &OneOffRequest) -> Result<String> {
    let service: Service = engine.get(Route::new(format!("/services/{}", percent_encode(name)))).await?;
    let route = Route::new(format!("/drover/services/{}/exec", service.id));
    Ok(engine.post::<OneOffCreated>(route, request).await?.id)
}

/// Attaches to the container before it starts, so that no output is lost.
async fn execute(context: &mut Context, id: &str, request: &OneOffRequest) -> Result<()> {
    let engine = context.engine.clone();
    let (input, keys) = (request.open_stdin, session::detach_keys("")?);
    wait_for(&engine, id, |status| status.state == "ready").await?;
    let streams = engine.hijack(attach_route(id, "", input), None::<&()>).await?;
    retry(|| engine.post_empty(Route::new(format!("/drover/tasks/{id}/start")))).await?;
    let has_terminal = request.tty && context.console.is_terminal();
    let start_failure = async {
        wait_for(&engine, id, |status| status.state == "running").await?;
        let mut forwarder = Forwarder::default();
        if has_terminal {
            forwarder.forward_resizes(&engine, format!("/containers/{id}"));
        }
        std::future::pending::<Result<SessionEnd>>().await
    };
    let options = SessionOptions { input, is_terminal: request.tty, keys, signals: SignalTarget::Container };
    let end = tokio::select! {
        end = session::attach_streams(&mut context.console, streams, options) => end?,
        failure = start_failure => failure?,
    };
    if end == SessionEnd::Detached {
        bail!("the task is stopped, since its client has detached");
    }
    let exit = || wait_for(&engine, id, |_| false);
    let code = match timeout(REPORT_TIMEOUT, exit()).await {
        Ok(code) => code,
        Err(_) => {
            context
                .console
                .write_error_line("the output has ended, and may be incomplete; waiting for the command");
            exit().await
        }
    };
    match code.context("the command has no exit status")? {
        Some(0) => Ok(()),
        code => Err(ExitError::silent(code.unwrap_or(FAILED)).into()),
    }
}

/// Waits until the task meets a condition, or its command has exited. Returns the exit status in the latter case.
async fn wait_for(engine: &EngineClient, id: &str, is_met: fn(&TaskStatus) -> bool) -> Result<Option<u8>> {
    let started = Instant::now();
    loop {
        let task = retry(|| engine.get::<Task>(Route::new(format!("/tasks/{id}")))).await?;
        let code = exit_status(&task, started.elapsed())?;
        if code.is_some() || is_met(&task.status) {
            return Ok(code);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the exit status of the command, `None` if it may still get one, or the reason why it will not.
fn exit_status(task: &Task, waited: Duration) -> Result<Option<u8>, ExitError> {
    let status = &task.status;
    let failure =
        |code: u8, message: &str| Err(ExitError { code, message: escape::line(message).to_string() });
    let code = status.container_status.as_ref().map_or(0, |container| container.exit_code);
    match status.state.as_str() {
        "complete" => Ok(Some(0)),
        "failed" | "rejected" if status.cause == "not-executable" => {
            failure(start_failure_code(&status.err).unwrap_or(crate::run::NOT_RUNNABLE), &status.err)
        }
        "failed" if code != 0 => Ok(Some(u8::try_from(code).unwrap_or(u8::MAX))),
        "failed" | "rejected" => failure(FAILED, &status.err),
        "orphaned" | "shutdown" => failure(FAILED, REMOVED),
        _ if !matches!(task.desired_state.as_str(), "ready" | "complete") => failure(FAILED, REMOVED),
        "new" | "pending" if waited >= PLACEMENT_TIMEOUT && !status.err.is_empty() => {
            failure(FAILED, &format!("the task cannot be placed: {}", status.err))
        }
        _ => Ok(None),
    }
}

/// Repeats a request about the task while the managers do not answer.
async fn retry<T, F: Future<Output = Result<T, Error>>>(request: impl Fn() -> F) -> Result<T> {
    let started = Instant::now();
    loop {
        match request().await {
            Err(error) if error.is_not_found() => bail!(REMOVED),
            Err(_) if started.elapsed() < RETRY_TIMEOUT => sleep(POLL_INTERVAL * 5).await,
            response => return Ok(response?),
        }
    }
}

/// Renews the task until it is gone, or must have expired.
async fn renew(engine: &EngineClient, id: &str) -> anyhow::Error {
    let mut renewed = Instant::now();
    while renewed.elapsed() < RENEWAL_INTERVAL * 6 {
        sleep(RENEWAL_INTERVAL).await;
        let request = engine.post_empty(Route::new(format!("/drover/tasks/{id}/renew")));
        match timeout(RENEWAL_INTERVAL, request).await {
            Ok(Ok(_)) => renewed = Instant::now(),
            Ok(Err(error)) if error.is_not_found() => return anyhow!(REMOVED),
            Ok(Err(_)) | Err(_) => {}
        }
    }
    anyhow!("the task could not be renewed for a minute: the managers stop it, and its result is unknown")
}

async fn wait_for_signal(kind: SignalKind) -> anyhow::Error {
    let Ok(mut signals) = signal(kind) else { return std::future::pending().await };
    signals.recv().await;
    ExitError::silent(u8::try_from(128 + kind.as_raw_value()).unwrap_or(FAILED)).into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_completed_command_is_a_success() {
        for (desired, state, cause, err, code, expected) in [
            ("complete", "complete", "exit", "", 0, Ok(Some(0))),
            ("complete", "failed", "exit", "", 3, Ok(Some(3))),
            ("complete", "running", "", "", 0, Ok(None)),
            ("complete", "failed", "user", "stopped", 0, Err(125)),
            ("complete", "failed", "not-executable", "permission denied", 0, Err(126)),
            ("ready", "rejected", "not-executable", "executable file not found", 0, Err(127)),
            ("ready", "rejected", "start-failed", "no such file or directory", 0, Err(125)),
            ("ready", "pending", "", "no suitable node", 0, Err(125)),
            ("ready", "pending", "", "", 0, Ok(None)),
            ("remove", "running", "", "", 0, Err(125)),
        ] {
            let status =
                json!({"State": state, "Cause": cause, "Err": err, "ContainerStatus": {"ExitCode": code}});
            let task: Task =
                serde_json::from_value(json!({"DesiredState": desired, "Status": status})).unwrap();

            let result = exit_status(&task, PLACEMENT_TIMEOUT).map_err(|error| error.code);

            assert_eq!(result, expected, "{state} {err}");
        }
    }
}
