//! The output of a build or a push.

use std::collections::VecDeque;

use anyhow::Result;
use client::{Console, ExitError, ResponseStream};
use container_cli::progress::{ProgressDisplay, ProgressOutput};
use engine_json::{Aux, Progress};

/// Limit for the output that a quiet build keeps until it has failed.
const QUIET_RECORDS_MAX: usize = 10_000;

/// Where and when output is shown. The quiet styles show it only after a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    Stdout,
    Stderr,
    QuietStdout,
    QuietStderr,
    /// The records of the Engine API, on standard error.
    Json,
}

/// Displays output. Returns the ID of the built image, or the digest of the pushed one.
pub(crate) async fn show(
    console: &mut Console,
    mut lines: ResponseStream,
    style: Style,
) -> Result<Option<String>> {
    let mut display = ProgressDisplay::new(match style {
        Style::Stdout | Style::QuietStdout => ProgressOutput::Stdout,
        Style::Stderr | Style::QuietStderr | Style::Json => ProgressOutput::Stderr,
    });
    let (mut digest, mut withheld) = (None, VecDeque::new());
    while let Some(mut progress) = lines.next_json::<Progress>().await? {
        if style == Style::Json {
            console.write_error_line(&serde_json::to_string(&progress)?);
        }
        // The daemon colors the standard error of commands, which scripts do not expect.
        if let Some(text) =
            progress.stream.strip_prefix("\x1b[91m").and_then(|text| text.strip_suffix("\x1b[0m"))
        {
            progress.stream = text.to_owned();
        }
        if let Some(error) = progress.error_detail {
            withheld.iter().try_for_each(|progress| display.update(console, progress))?;
            let code = u8::try_from(error.code).unwrap_or(u8::MAX).max(1);
            let message = if style == Style::Json { String::new() } else { error.message };
            return Err(ExitError { code, message }.into());
        }
        if let Some(Aux::Built(built)) = &progress.aux {
            digest = Some(built.id.clone());
        } else if let Some(Aux::Pushed(pushed)) = &progress.aux {
            digest = Some(pushed.digest.clone());
        }
        match style {
            Style::Stdout | Style::Stderr => display.update(console, &progress)?,
            // A pull that has fallen back to an older image is never silent.
            Style::QuietStdout | Style::QuietStderr if progress.status.starts_with("Warning:") => {
                console.write_error_line(&progress.status)
            }
            Style::QuietStdout | Style::QuietStderr => withheld.push_back(progress),
            Style::Json => {}
        }
        if withheld.len() > QUIET_RECORDS_MAX {
            withheld.pop_front();
        }
    }
    Ok(digest)
}
