//! The last output of a task that has failed.

use std::time::Duration;

use client::{Context, Error, Route};
use engine_json::{Service, Task};
use format::{EXCERPT_INPUT_LINES, ellipsize, escape, log_excerpt};

use super::poll;

const LINES_MAX: usize = 20;
const LINE_CHARACTERS_MAX: usize = 500;
/// More than the requested lines can have, since a daemon splits them at 16 KiB.
const READ_BYTES_MAX: usize = 4 << 20;
/// The node of the task may be unreachable.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// A node archives a log shortly after the deletion of its task.
const ARCHIVE_ATTEMPTS: usize = 5;
const ARCHIVE_INTERVAL: Duration = Duration::from_millis(500);

/// Prints the last log lines of a task to standard error, as far as they can be read.
pub(crate) async fn print(context: &mut Context, service_name: &str, task: &Task) {
    if task.status.container_status.as_ref().is_none_or(|status| status.container_id.is_empty()) {
        return;
    }
    print_log(context, service_name, task).await;
}

/// Like [`print()`], for a task that managers have deleted.
pub(crate) async fn print_archived(context: &mut Context, service_name: &str, id: &str) {
    for _ in 0..ARCHIVE_ATTEMPTS {
        let route = Route::new(format!("/tasks/{id}")).with("archived", "1");
        let found = tokio::time::timeout(READ_TIMEOUT, context.engine.get::<Task>(route)).await;
        match found {
            Ok(Ok(task)) => return print_log(context, service_name, &task).await,
            Ok(Err(error)) if error.is_not_found() => tokio::time::sleep(ARCHIVE_INTERVAL).await,
            Ok(Err(_)) | Err(_) => return,
        }
    }
}

async fn print_log(context: &mut Context, service_name: &str, task: &Task) {
    let mut output = Vec::new();
    let _incomplete = tokio::time::timeout(READ_TIMEOUT, read(context, task, &mut output)).await;
    if !output.is_empty() {
        context.console.write_error_line(&format!(
            "the last log lines of a task of {service_name}:\n{}",
            quote(&output)
        ));
    }
}

/// Prints the last log lines of the task that has failed a command, unless managers have deleted it.
pub(super) async fn print_cause(context: &mut Context, id: &str) {
    if let Ok(task) = context.engine.get::<Task>(Route::new(format!("/tasks/{id}"))).await
        && let Ok(service) = poll::service(context, &task.service_id).await
    {
        print_with_error(context, &service, &task).await;
    }
}

/// Prints the last log lines of a task, and its error if it belongs to an update.
pub(crate) async fn print_with_error(context: &mut Context, service: &Service, task: &Task) {
    print(context, &service.spec.name, task).await;
    // The status of an update names at most the id of the task.
    if service.update_status.is_some() && has_failed(task) {
        let (name, error) = (&service.spec.name, escape::line(&task.status.err));
        context.console.write_error_line(&format!("a task of {name} has failed: {error}"));
    }
}

pub(crate) fn has_failed(task: &Task) -> bool {
    matches!(task.status.state.as_str(), "failed" | "rejected")
}

async fn read(context: &Context, task: &Task, output: &mut Vec<u8>) -> Result<(), Error> {
    let route = Route::new(format!("/tasks/{}/logs", task.id)).with("stdout", "1").with("stderr", "1");
    let route = route.with("tail", EXCERPT_INPUT_LINES.to_string()).with("maskSecrets", "1");
    let mut stream = context.engine.get_stream(route).await?;
    let has_terminal = task.spec.container_spec.as_ref().is_some_and(|container| container.tty);
    while output.len() < READ_BYTES_MAX {
        let next = match has_terminal {
            true => stream.next_chunk().await?,
            false => stream.next_frame().await?.map(|(_, payload)| payload),
        };
        let Some(bytes) = next else { break };
        output.extend_from_slice(&bytes);
    }
    Ok(())
}

/// Returns the last lines indented, shortened and without control characters.
fn quote(output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let all: Vec<&str> = text.lines().collect();
    let lines = log_excerpt(&all, LINES_MAX).into_iter();
    let lines: Vec<_> =
        lines.map(|line| format!("    {}", ellipsize(&escape::line(line), LINE_CHARACTERS_MAX))).collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_escaped_and_bounded() {
        let long = quote((format!("{}\n", "\x1b".repeat(1000)).repeat(30) + "end").as_bytes());

        assert_eq!(quote(b"a\x1b[2J\rb\r\n\xff"), "    a\\u001b[2J\\rb\n    \u{fffd}");
        assert_eq!(long.lines().count(), LINES_MAX);
        assert!(
            long.ends_with("end")
                && long.lines().all(|line| line.trim().chars().count() <= LINE_CHARACTERS_MAX)
        );
    }
}
