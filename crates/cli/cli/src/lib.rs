//! Drover's command line: Docker's commands, flags and output, over the Engine API of one daemon.
//!
//! * [`Command`]: all commands, as clap subcommands that a program adds to its own.
//! * [`ConnectionFlags`]: the flags that choose the daemon.
//! * [`run`]: runs a command and returns the exit code; [`print_usage_error`] reports an invalid command line, and
//!   [`allow_hyphen_values`] has flag values parsed as docker does.
//! * [`command_help`] and [`shell_completion`]: the help and the reference of all commands, and their completion.
//!
//! It uses only the daemon's API, so that scripts can do everything that the command line can.

mod audit;
mod backups;
mod command;
pub mod command_help;
mod completion;
mod connection_flags;
mod container;
mod context;
mod inspect;
mod login;
mod network;
mod node;
mod port_forward;
mod registry;
mod route;
mod route_certificate;
mod secret;
pub mod shell_completion;
pub mod standalone;
mod swarm;
mod system;
mod target;
mod top;
mod ui;
mod ui_proxy;
mod upgrade;
mod usage;
mod user;

use std::process::ExitCode;

use client::{Console, Context, EngineClient};

pub use command::Command;
pub use completion::complete;
pub use connection_flags::ConnectionFlags;
pub use container_cli::RunArguments;
pub use upgrade::check_running_daemon;
pub use usage::{allow_hyphen_values, print_usage_error, suggest_subcommands};

/// Runs a command and returns the exit code. `program` builds the definition of the whole command line, for shell
/// completion.
pub async fn run(command: Command, flags: ConnectionFlags, program: fn() -> clap::Command) -> ExitCode {
    let mut console = Console::stdio();
    let host = match target::choose(&command, flags, &mut console) {
        Ok(host) => host,
        Err(error) => return ExitCode::from(client::finish(Err(error.context("drover")), &mut console)),
    };
    let mut context = Context { engine: EngineClient::new(host), console };
    let result = command.run(&mut context, program).await;
    ExitCode::from(client::finish(result, &mut context.console))
}

/// Runs a command on a new runtime in this thread.
pub fn block_on(command: impl AsyncFnOnce() -> ExitCode) -> ExitCode {
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(command()),
        Err(error) => {
            eprintln!("drover: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the text of `--version`.
pub fn version(commit: &str) -> String {
    let format = format_version::FormatVersion::CURRENT.number();
    format!("{} (commit {commit}, format {format})", env!("CARGO_PKG_VERSION"))
}

#[cfg(test)]
mod fake;
#[cfg(test)]
mod label_tests;
#[cfg(test)]
mod output_tests;
