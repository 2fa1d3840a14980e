//! The output of a build or a push.

use std::collections::VecDeque;

use anyhow::Result;
use client::{Console, ExitError, ResponseStream, terminal};
use container_cli::progress::{ProgressDisplay, ProgressOutput};
use engine_json::{Aux, Progress};
use format::{ellipsize, escape};

/// Limit for the output that a quiet build keeps until it has failed.
const QUIET_RECORDS_MAX: usize = 10_000;
/// The text after which the error of a step repeats the end of its log.
const EXCERPT_HEADING: &str = "\nlast lines of its output:";

/// Where and when output is shown. The quiet styles show it only after a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    Stdout,
    Stderr,
    QuietStdout,
    QuietStderr,
    /// Warnings and the log of a failed step, on standard error. A terminal shows the current step meanwhile.
    Brief,
    /// The log of a failed step, on standard error.
    FailedStep,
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
        Style::Stderr | Style::QuietStderr | Style::Brief | Style::FailedStep | Style::Json => {
            ProgressOutput::Stderr
        }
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
            set_status_line(console, style, "");
            withheld.iter().try_for_each(|progress| display.update(console, progress))?;
            let code = u8::try_from(error.code).unwrap_or(u8::MAX).max(1);
            return Err(ExitError { code, message: error_message(style, error.message) }.into());
        }
        if let Some(Aux::Built(built)) = &progress.aux {
            digest = Some(built.id.clone());
        } else if let Some(Aux::Pushed(pushed)) = &progress.aux {
            digest = Some(pushed.digest.clone());
        }
        match style {
            Style::Stdout | Style::Stderr => display.update(console, &progress)?,
            // A pull that has fallen back to an older image is never silent.
            Style::QuietStdout | Style::QuietStderr | Style::Brief | Style::FailedStep
                if progress.status.starts_with("Warning:") =>
            {
                set_status_line(console, style, "");
                console.write_error_line(&progress.status)
            }
            Style::Brief if progress.stream.starts_with("[Warning] ") => {
                set_status_line(console, style, "");
                console.write_error_line(progress.stream.trim_end())
            }
            Style::Brief | Style::FailedStep
                if progress.stream.starts_with("Step ") && progress.stream.contains(" : ") =>
            {
                set_status_line(console, style, progress.stream.trim_end());
                withheld = VecDeque::from([progress]);
            }
            Style::QuietStdout | Style::QuietStderr | Style::Brief | Style::FailedStep => {
                withheld.push_back(progress)
            }
            Style::Json => {}
        }
        if withheld.len() > QUIET_RECORDS_MAX {
            withheld.pop_front();
        }
    }
    set_status_line(console, style, "");
    Ok(digest)
}

/// Returns the part of an error that the output has not shown.
fn error_message(style: Style, mut message: String) -> String {
    match style {
        Style::Json => message.clear(),
        Style::Brief | Style::FailedStep => {
            message.truncate(message.find(EXCERPT_HEADING).unwrap_or(message.len()))
        }
        Style::Stdout | Style::Stderr | Style::QuietStdout | Style::QuietStderr => {}
    }
    message
}

/// Replaces the last line of a terminal, in the style that has such a line.
fn set_status_line(console: &mut Console, style: Style, text: &str) {
    if style != Style::Brief || !console.is_error_terminal() {
        return;
    }
    // A line that wraps could not be replaced.
    let columns = terminal::size().map(|size| size.columns).filter(|columns| *columns > 0).unwrap_or(80);
    let line = ellipsize(&escape::line(text), usize::from(columns - 1));
    console.write_error_bytes(format!("\r\x1b[2K{line}").as_bytes());
}
