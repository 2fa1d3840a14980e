//! Runs of external programs, with errors that name the failed command.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

/// Runs a program with inherited stdio. Returns an error if it fails.
pub fn run(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("start {}", format_command(command)))?;
    if status.success() { Ok(()) } else { bail!("{} failed: {status}", format_command(command)) }
}

/// Runs a program, and returns its stdout. Returns an error with its stderr if it fails.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("start {}", format_command(command)))?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        bail!("{} failed: {}\n{}", format_command(command), output.status, stderr.trim_end());
    }
    String::from_utf8(output.stdout)
        .with_context(|| format!("{} printed invalid UTF-8", format_command(command)))
}

/// Appends a command to one that runs its arguments, such as `timeout`, and keeps its directory and environment.
pub fn wrap(mut wrapper: Command, command: &Command) -> Command {
    wrapper.arg(command.get_program()).args(command.get_args());
    if let Some(dir) = command.get_current_dir() {
        wrapper.current_dir(dir);
    }
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => wrapper.env(name, value),
            None => wrapper.env_remove(name),
        };
    }
    wrapper
}

/// Formats a command as it would be typed in a shell.
pub fn format_command(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let quote =
        |word: &str| if word.contains([' ', '{', '"']) { format!("'{word}'") } else { word.to_owned() };
    words.map(|word| quote(&word.to_string_lossy())).collect::<Vec<_>>().join(" ")
}
