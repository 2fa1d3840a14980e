//! `exec`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, ExitError, Route, terminal};
use engine_json::container::{ExecBody, ExecCreated, ExecInspect, ExecStart};
use flags::container::{ClientEnvironment, EnvironmentFlags};
use flags::text::parse_bool;

use crate::forward::Forwarder;
use crate::lifecycle::route;
use crate::service;
use crate::session::{self, SessionEnd, SessionOptions, SignalTarget};

/// Arguments of `exec`.
#[derive(Debug, Args)]
#[command(args_override_self = true)]
pub struct Arguments {
    /// The container, or a service for its first running replica
    container: String,
    /// The command and its arguments
    #[arg(value_name = "COMMAND", required = true, num_args = 1.., trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
    /// Run the command in the background
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    detach: Option<bool>,
    /// Override the key sequence for detaching, such as `ctrl-p,ctrl-q`
    #[arg(long, value_name = "KEYS", default_value = "", hide_default_value = true)]
    detach_keys: String,
    #[command(flatten)]
    variables: EnvironmentFlags,
    /// Keep STDIN open
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    interactive: Option<bool>,
    /// Give extended privileges to the command
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    privileged: Option<bool>,
    /// Allocate a pseudo-TTY
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    tty: Option<bool>,
    /// The user, or `USER:GROUP`
    #[arg(short, long, value_name = "USER", default_value = "", hide_default_value = true)]
    user: String,
    /// The working directory
    #[arg(short, long, value_name = "PATH", default_value = "", hide_default_value = true)]
    workdir: String,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let body = arguments.body(context)?;
    let keys = session::detach_keys(&arguments.detach_keys)?;
    session::check_terminal(context, body.attach_stdin, body.tty)?;
    let container = service::resolve_container(&context.engine, &arguments.container).await?;
    let created: ExecCreated = match context.engine.post(route(&container, "exec"), &body).await {
        Err(error) if error.is_not_found() && service::is_worker(&context.engine).await => {
            bail!("{error}\nThis node is a worker: for a service, run the command on a manager.")
        }
        created => created?,
    };
    if created.id.is_empty() {
        bail!("exec ID empty");
    }
    let start = ExecStart { detach: body.detach, tty: body.tty, console_size: body.console_size };
    let start_route = Route::new(format!("/exec/{}/start", created.id));
    if body.detach {
        context.engine.post_raw(start_route, &start).await?;
        return Ok(());
    }
    let streams = context.engine.hijack(start_route, Some(&start)).await?;
    let mut proxy = Forwarder::default();
    if body.tty && context.console.is_input_terminal() {
        proxy.forward_resizes(&context.engine, format!("/exec/{}", created.id));
    }
    let session_options = SessionOptions {
        input: body.attach_stdin,
        is_terminal: body.tty,
        keys,
        signals: SignalTarget::Client,
    };
    if session::attach_streams(&mut context.console, streams, session_options).await? == SessionEnd::Detached
    {
        return Ok(());
    }
    let exec: ExecInspect = context.engine.get(Route::new(format!("/exec/{}/json", created.id))).await?;
    match u8::try_from(exec.exit_code.unwrap_or(0)).unwrap_or(u8::MAX) {
        0 => Ok(()),
        code => Err(ExitError::silent(code).into()),
    }
}

impl Arguments {
    fn body(&self, context: &Context) -> Result<ExecBody> {
        let directory = std::env::current_dir().unwrap_or_default();
        let variable = |name: &str| std::env::var(name).ok();
        let detach = self.detach.unwrap_or(false);
        let size = terminal::size().filter(|_| context.console.is_terminal());
        let tty = self.tty.unwrap_or(false);
        Ok(ExecBody {
            user: self.user.clone(),
            privileged: self.privileged.unwrap_or(false),
            tty,
            console_size: size.filter(|_| tty).map(|size| [size.rows.into(), size.columns.into()]),
            attach_stdin: self.interactive.unwrap_or(false) && !detach,
            attach_stderr: !detach,
            attach_stdout: !detach,
            detach,
            detach_keys: self.detach_keys.clone(),
            env: self.variables.list(ClientEnvironment { variable: &variable, directory: &directory })?,
            working_dir: self.workdir.clone(),
            cmd: Some(self.command.clone()),
        })
    }
}
