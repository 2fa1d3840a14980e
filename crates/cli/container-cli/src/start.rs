//! `start`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route};
use engine_json::container::Inspect;
use flags::text::parse_bool;

use crate::forward::Forwarder;
use crate::lifecycle::route;
use crate::run::{attach_route, wait_for_exit};
use crate::session::{self, SessionEnd, SessionOptions, SignalTarget};

/// Arguments of `start`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of containers
    #[arg(value_name = "CONTAINER", required = true)]
    containers: Vec<String>,
    /// Attach STDOUT and STDERR, and forward signals
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    attach: Option<bool>,
    /// Override the key sequence for detaching, such as `ctrl-p,ctrl-q`
    #[arg(long, value_name = "KEYS", default_value = "", hide_default_value = true)]
    detach_keys: String,
    /// Attach STDIN
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    interactive: Option<bool>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let is_attached = arguments.attach.unwrap_or(false) || arguments.interactive.unwrap_or(false);
    match arguments.containers.as_slice() {
        [container] if is_attached => start_attached(context, container, &arguments).await,
        _ if is_attached => bail!("you cannot start and attach multiple containers at once"),
        containers => start_all(context, containers).await,
    }
}

async fn start_all(context: &mut Context, containers: &[String]) -> Result<()> {
    let (mut failed, mut messages) = (Vec::new(), String::new());
    for name in containers {
        match context.engine.post_empty(route(name, "start")).await {
            Ok(_) => context.console.write_line(name)?,
            Err(error) => {
                messages.push_str(&format!("{error}\n"));
                failed.push(name.as_str());
            }
        }
    }
    if !failed.is_empty() {
        bail!("{messages}Error: failed to start containers: {}", failed.join(", "));
    }
    Ok(())
}

async fn start_attached(context: &mut Context, name: &str, arguments: &Arguments) -> Result<()> {
    let container: Inspect = context.engine.get(route(name, "json")).await?;
    let config = &container.config;
    let keys = session::detach_keys(&arguments.detach_keys)?;
    let input = arguments.interactive.unwrap_or(false) && config.open_stdin;
    session::check_terminal(context, input, config.tty)?;
    let mut proxy = Forwarder::default();
    if !config.tty {
        proxy.forward_signals(&context.engine, &container.id);
    }
    let attached = attach_route(&container.id, &arguments.detach_keys, input);
    let streams = context.engine.hijack(attached, None::<&()>).await?;
    let condition = if container.host_config.auto_remove { "removed" } else { "next-exit" };
    let exit_stream =
        context.engine.post_lines(route(&container.id, "wait").with("condition", condition)).await?;
    let start: Route = route(&container.id, "start");
    context.engine.post_empty(start).await?;
    if config.tty && context.console.is_terminal() {
        proxy.forward_resizes(&context.engine, format!("/containers/{}", container.id));
    }
    let signals = if config.tty { SignalTarget::Client } else { SignalTarget::Container };
    let session_options = SessionOptions { input, is_terminal: config.tty, keys, signals };
    match session::attach_streams(&mut context.console, streams, session_options).await? {
        SessionEnd::Detached => Ok(()),
        SessionEnd::Closed => wait_for_exit(context, exit_stream).await,
    }
}
