//! Long operations of the daemon, whose progress is shown on standard error.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use engine_json::{OperationLine, OperationProgress};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{Console, Context, Error, ResponseStream, Route, terminal};

/// The time after which the sizes of a step get another line, unless there is a terminal.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);

/// Starts an operation with a POST request, shows its progress, and returns its result.
pub async fn run<T: DeserializeOwned>(
    context: &mut Context,
    route: Route,
    body: &impl Serialize,
) -> Result<T, Error> {
    let lines = context.engine.post_json_lines(route, body).await?;
    follow(&mut context.console, lines).await
}

/// Shows the progress of an operation, and returns its result.
pub async fn follow<T: DeserializeOwned>(
    console: &mut Console,
    mut lines: ResponseStream,
) -> Result<T, Error> {
    let mut display = ProgressDisplay { console, printed: BTreeMap::new() };
    let unknown = || {
        Error::Stream(
            "the connection has ended, and the outcome of the operation is unknown: see `drover why`".into(),
        )
    };
    let outcome = loop {
        let line = match lines.next_line().await {
            Err(Error::Connection(_)) => return Err(unknown()),
            line => line?.ok_or_else(unknown)?,
        };
        match serde_json::from_slice::<OperationLine<T>>(&line)
            .map_err(|error| Error::Stream(error.to_string()))?
        {
            OperationLine::Progress(progress) => display.show(progress),
            OperationLine::Error(message) => break Err(Error::Operation(message)),
            OperationLine::Result(result) => break Ok(result),
        }
    };
    // The daemon completes the audit record at the end of the response.
    let _ = lines.next_line().await;
    outcome
}

/// Prints a line for each step. A terminal also has a status line with the current sizes.
struct ProgressDisplay<'a> {
    console: &'a mut Console,
    /// The action in the last line of each subject, and the time of that line.
    printed: BTreeMap<String, (String, Instant)>,
}

impl ProgressDisplay<'_> {
    fn show(&mut self, progress: OperationProgress) {
        let (text, is_terminal) = (describe(&progress), self.console.is_error_terminal());
        let is_due = self.printed.get(&progress.subject).is_none_or(|(action, time)| {
            *action != progress.action || (!is_terminal && time.elapsed() >= REPEAT_INTERVAL)
        });
        self.clear_status_line();
        if is_due {
            self.console.write_error_line(&text);
            self.printed.insert(progress.subject, (progress.action, Instant::now()));
        } else if is_terminal && progress.done_bytes > 0 {
            let width = terminal::size().and_then(|size| size.columns.checked_sub(1)).map_or(79, usize::from);
            self.console.write_error_bytes(format::truncate(&format::escape::line(&text), width).as_bytes());
        }
    }

    fn clear_status_line(&mut self) {
        if self.console.is_error_terminal() {
            self.console.write_error_bytes(b"\r\x1b[K");
        }
    }
}

impl Drop for ProgressDisplay<'_> {
    fn drop(&mut self) {
        self.clear_status_line();
    }
}

fn describe(progress: &OperationProgress) -> String {
    let OperationProgress { subject, action, done_bytes, total_bytes } = progress;
    let size = |bytes: u64| format::size::decimal(i64::try_from(bytes).unwrap_or(i64::MAX));
    let step = if subject.is_empty() { action.clone() } else { format!("{subject}: {action}") };
    match (*done_bytes, *total_bytes) {
        (0, _) => step,
        (done, 0) => format!("{step}, {}", size(done)),
        (done, total) => format!("{step}, {} of {}", size(done), size(total)),
    }
}
