//! `run`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, ExitError, Hijacked, ResponseStream, Route, terminal};
use engine_json::container::{CreateBody, WaitResponse};
use flags::text::parse_bool;

use crate::create::{self, command_error, command_error_with_code, create};
use crate::forward::Forwarder;
use crate::lifecycle::route;
use crate::session::{self, SessionEnd, SessionOptions, SignalTarget};

/// The exit codes for a program that is not found, and for one that cannot be executed.
const NOT_FOUND: u8 = 127;
pub(crate) const NOT_RUNNABLE: u8 = 126;

/// Arguments of `run`.
#[derive(Debug, Args)]
#[command(disable_help_flag = true, args_override_self = true)]
pub struct Arguments {
    #[command(flatten)]
    create: create::Arguments,
    /// Run the container in the background, and print its id
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    detach: Option<bool>,
    /// Override the key sequence for detaching, such as `ctrl-p,ctrl-q`
    #[arg(long, value_name = "KEYS", default_value = "", hide_default_value = true)]
    detach_keys: String,
    /// Forward received signals to the process
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    sig_proxy: Option<bool>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let is_detached = arguments.detach.unwrap_or(false);
    let body = arguments.body(context, is_detached).map_err(|error| command_error("run", error))?;
    let keys = session::detach_keys(&arguments.detach_keys).map_err(|error| command_error("run", error))?;
    let id = create(context, &arguments.create, &body).await.map_err(|error| command_error("run", error))?;
    if is_detached {
        start(context, &id).await?;
        return Ok(context.console.write_line(&id)?);
    }
    let proxies_signals = arguments.sig_proxy.unwrap_or(true);
    let config = &body.config;
    let session_options = SessionOptions {
        input: config.attach_stdin,
        is_terminal: config.tty,
        keys,
        signals: if proxies_signals { SignalTarget::Container } else { SignalTarget::Client },
    };
    let mut proxy = Forwarder::default();
    if proxies_signals {
        proxy.forward_signals(&context.engine, &id);
    }
    let streams = attach(context, &id, &body, &arguments.detach_keys)
        .await
        .map_err(|error| command_error("run", error))?;
    let condition = if body.host_config.auto_remove { "removed" } else { "next-exit" };
    let exit_stream = context.engine.post_lines(route(&id, "wait").with("condition", condition)).await;
    let mut exit_stream = exit_stream.map_err(|error| command_error("run", error.into()))?;
    if let Err(error) = start(context, &id).await {
        if body.host_config.auto_remove {
            // The container is removed before the command exits; the error to report is that of the start.
            let _ = exit_stream.next_json::<WaitResponse>().await;
        }
        return Err(error);
    }
    if config.tty && context.console.is_terminal() {
        proxy.forward_resizes(&context.engine, format!("/containers/{id}"));
    }
    if session::attach_streams(&mut context.console, streams, session_options).await? == SessionEnd::Detached
    {
        return Ok(());
    }
    wait_for_exit(context, exit_stream).await
}

impl Arguments {
    fn body(&self, context: &Context, is_detached: bool) -> Result<CreateBody> {
        let mut body = self.create.body()?;
        let config = &mut body.config;
        if is_detached {
            if self.create.creation.names_streams() {
                bail!("conflicting options: cannot specify both --attach and --detach");
            }
            (config.attach_stdin, config.attach_stdout, config.attach_stderr) = (false, false, false);
            config.stdin_once = false;
        } else {
            session::check_terminal(context, config.attach_stdin, config.tty)?;
        }
        let size = terminal::size().filter(|_| context.console.is_terminal()).unwrap_or_default();
        body.host_config.console_size = [size.rows.into(), size.columns.into()];
        Ok(body)
    }
}

/// Attaches to the streams that the container was created with.
async fn attach(context: &Context, id: &str, body: &CreateBody, keys: &str) -> Result<Hijacked> {
    let config = &body.config;
    let mut route = route(id, "attach");
    if !keys.is_empty() {
        route = route.with("detachKeys", keys);
    }
    let route = route
        .with_flag("stderr", config.attach_stderr)
        .with_flag("stdin", config.attach_stdin)
        .with_flag("stdout", config.attach_stdout)
        .with("stream", "1");
    Ok(context.engine.hijack(route, None::<&()>).await?)
}

/// Starts a container. If that fails because of its program, the error has the exit code that a shell would return.
async fn start(context: &Context, id: &str) -> Result<()> {
    let Err(error) = context.engine.post_empty(route(id, "start")).await else { return Ok(()) };
    let code = start_failure_code(&error.to_string()).unwrap_or(create::FAILED);
    Err(command_error_with_code("run", code, error.into()))
}

/// Returns the exit code for a program that could not be executed. The Engine API has the reason only as text.
pub(crate) fn start_failure_code(text: &str) -> Option<u8> {
    let message_contains = |words: &[&str]| words.iter().any(|word| text.contains(word));
    if message_contains(&["executable file not found", "no such file or directory"]) {
        return Some(NOT_FOUND);
    }
    message_contains(&["permission denied", "is a directory"]).then_some(NOT_RUNNABLE)
}

/// Waits until the container exits, and returns its exit code as an error unless it is 0.
pub(crate) async fn wait_for_exit(context: &mut Context, mut exit_stream: ResponseStream) -> Result<()> {
    let response: WaitResponse = match exit_stream.next_json().await {
        Ok(response) => response.unwrap_or_default(),
        Err(error) => {
            return Err(command_error("run", anyhow::anyhow!("error waiting for container: {error}")));
        }
    };
    if let Some(error) = response.error.filter(|error| !error.message.is_empty()) {
        context.console.write_error_line(&format!("Error waiting for container: {}", error.message));
        return Err(command_error("run", anyhow::anyhow!(error.message)));
    }
    match u8::try_from(response.status_code).unwrap_or(u8::MAX) {
        0 => Ok(()),
        code => Err(ExitError::silent(code).into()),
    }
}

/// Returns the route for attaching to a container's streams.
pub(crate) fn attach_route(container: &str, keys: &str, input: bool) -> Route {
    let route = route(container, "attach");
    let route = if keys.is_empty() { route } else { route.with("detachKeys", keys) };
    route.with("stderr", "1").with_flag("stdin", input).with("stdout", "1").with("stream", "1")
}
