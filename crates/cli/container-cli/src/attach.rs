//! `attach`

use anyhow::{Result, bail};
use clap::Args;
use client::Context;
use engine_json::container::Inspect;
use flags::text::parse_bool;

use crate::forward::{Forwarder, force_redraw};
use crate::lifecycle::route;
use crate::run::{attach_route, wait_for_exit};
use crate::session::{self, SessionEnd, SessionOptions, SignalTarget};

/// Arguments of `attach`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The container
    container: String,
    /// Override the key sequence for detaching, such as `ctrl-p,ctrl-q`
    #[arg(long, value_name = "KEYS", default_value = "", hide_default_value = true)]
    detach_keys: String,
    /// Do not attach STDIN
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    no_stdin: Option<bool>,
    /// Forward received signals to the process
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    sig_proxy: Option<bool>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let container: Inspect = context.engine.get(route(&arguments.container, "json")).await?;
    let state = &container.state;
    if !state.running {
        bail!("cannot attach to a stopped container, start the container first");
    }
    if state.paused {
        bail!("cannot attach to a paused container, unpause first");
    }
    if state.restarting {
        bail!("cannot attach to a restarting container, wait until it is running");
    }
    let config = &container.config;
    let input = config.open_stdin && !arguments.no_stdin.unwrap_or(false);
    session::check_terminal(context, input, config.tty)?;
    let keys = session::detach_keys(&arguments.detach_keys)?;
    let proxies_signals = arguments.sig_proxy.unwrap_or(true) && !config.tty;
    let mut proxy = Forwarder::default();
    if proxies_signals {
        proxy.forward_signals(&context.engine, &container.id);
    }
    let exit_stream = context.engine.post_lines(route(&container.id, "wait")).await?;
    let attached = attach_route(&container.id, &arguments.detach_keys, input);
    let streams = context.engine.hijack(attached, None::<&()>).await?;
    if config.tty && context.console.is_terminal() {
        force_redraw(&context.engine, &container.id).await;
        proxy.forward_resizes(&context.engine, format!("/containers/{}", container.id));
    }
    let signals = if proxies_signals { SignalTarget::Container } else { SignalTarget::Client };
    let session_options = SessionOptions { input, is_terminal: config.tty, keys, signals };
    match session::attach_streams(&mut context.console, streams, session_options).await? {
        SessionEnd::Detached => Ok(()),
        SessionEnd::Closed => wait_for_exit(context, exit_stream).await,
    }
}
