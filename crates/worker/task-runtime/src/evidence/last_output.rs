//! The last lines of an exited container and of its health check.

use std::time::Duration;

use engine::{ContainerId, Engine, ProbeResult};
use problem::node_report::task::{FailedCheck, LastOutput};

const LOG_LINES_MAX: usize = 10;
const CHECK_LINES_MAX: usize = 5;
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns what can be read. Some log drivers keep no log, and results of checks end with the daemon.
pub(super) async fn read(engine: &Engine, id: &ContainerId) -> LastOutput {
    let mut log = String::new();
    let query =
        container::LogQuery { tail: Some(format::EXCERPT_INPUT_LINES), ..container::LogQuery::default() };
    if let Ok(mut lines) = engine.containers().logs(id, query) {
        while let Ok(Some(line)) = tokio::time::timeout(READ_TIMEOUT, lines.recv()).await {
            log.push_str(&line.line);
        }
    }
    let failed_check = engine.watch_health(id).ok().and_then(|health| {
        let health = health.borrow();
        // The stop of the container may have killed the last check.
        let failed = || health.log.iter().filter(|probe| probe.code != 0);
        let probe = failed().rfind(|probe| (1..128).contains(&probe.code)).or_else(|| failed().next())?;
        Some(failed_check(probe))
    });
    LastOutput { log: last_lines(&log, LOG_LINES_MAX), failed_check }
}

pub(super) fn failed_check(probe: &ProbeResult) -> FailedCheck {
    FailedCheck { exit_code: probe.code.try_into().ok(), output: last_lines(&probe.output, CHECK_LINES_MAX) }
}

fn last_lines(text: &str, count: usize) -> Vec<String> {
    let lines: Vec<String> = text.lines().map(format::plain_log_line).collect();
    format::log_excerpt(&lines, count).into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_plain_and_bounded() {
        let text = format!("dropped\n\x1b[1;31mERROR\x1b[0m\tno\x07db\r\n{}", "한".repeat(9000));

        assert_eq!(last_lines(&text, 2), ["ERROR no db".to_owned(), "한".repeat(80) + "…"]);
    }
}
