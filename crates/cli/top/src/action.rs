//! Commands of `drover` that keys run, so that they check, warn and fail exactly as in a shell.

use std::process::Stdio;
use std::time::Duration;

use client::EngineClient;
use tokio::process::Command;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A command on one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Action {
    /// The words before the object, separated by spaces.
    pub command: &'static str,
    /// The last argument. It has the id, since another object may take the name before the user confirms.
    pub id: String,
    /// The last argument as it is shown.
    pub name: String,
}

/// The result of an action.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub is_success: bool,
    pub output: String,
    /// Warnings and errors.
    pub errors: String,
}

impl Action {
    pub fn command_line(&self) -> String {
        problem::command_line(
            std::iter::once("drover").chain(self.command.split(' ')).chain([self.name.as_str()]),
        )
    }

    pub async fn run(&self, engine: &EngineClient) -> Outcome {
        let mut command = drover_command(engine);
        command.args(self.command.split(' ')).args(["--", &self.id]).stdin(Stdio::null()).kill_on_drop(true);
        let failure = |errors| Outcome { errors, ..Outcome::default() };
        match tokio::time::timeout(TIMEOUT, command.output()).await {
            Ok(Ok(output)) => Outcome {
                is_success: output.status.success(),
                output: String::from_utf8_lossy(&output.stdout).into_owned(),
                errors: String::from_utf8_lossy(&output.stderr).into_owned(),
            },
            Ok(Err(error)) => failure(format!("cannot start the command: {error}")),
            Err(_) => failure(format!("no answer within {TIMEOUT:?}; a change may still take effect")),
        }
    }
}

/// Returns a command that runs this program with the same daemon.
pub fn drover_command(engine: &EngineClient) -> Command {
    // Unlike the path of the file, the link stays valid after an upgrade.
    let link = cfg!(target_os = "linux").then(|| "/proc/self/exe".into());
    let path: Option<std::path::PathBuf> = link.or_else(|| std::env::current_exe().ok());
    let mut command = Command::new(path.unwrap_or_else(|| "drover".into()));
    let host = client::local_relay(engine.host()).unwrap_or_else(|_| engine.host().clone());
    command.arg0("drover").args(["--host", &host.to_string()]);
    command
}
