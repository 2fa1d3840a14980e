//! `completion`: shell completion scripts.

use std::process::ExitCode;

use crate::shell_completion::{Request, Shell};
use anyhow::Result;
use clap::{Args, Command};
use client::{Console, Context, EngineClient};

/// Arguments of `completion`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The shell to generate the script for
    shell: Shell,
}

pub(crate) fn run(context: &mut Context, arguments: Arguments, program: fn() -> Command) -> Result<()> {
    Ok(context.console.write_bytes(&crate::shell_completion::script(arguments.shell, program))?)
}

/// Prints the candidates for a completion script. Fails if the shell should complete files.
pub async fn complete(request: Request) -> ExitCode {
    let Ok(endpoint) = request.flags.clone().endpoint() else { return ExitCode::FAILURE };
    client::disable_ssh_prompts();
    match request.candidates(&EngineClient::new(endpoint.host)).await {
        Some(lines) if Console::stdio().write(&lines).is_ok() => ExitCode::SUCCESS,
        Some(_) | None => ExitCode::FAILURE,
    }
}
