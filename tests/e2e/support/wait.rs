//! Polling until a condition is met.

use std::thread;
use std::time::{Duration, Instant};

use super::command_output::CommandOutput;

/// The time limit of a wait. It only ends tests that have failed, so it is generous even for an overloaded machine.
pub const WAIT_SECONDS_MAX: u64 = 180;
/// The interval between polls is a fifth of the elapsed time, within these bounds. Each poll runs programs on a host:
/// without a long interval, waiting tests would slow down others.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(100);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// Polls until a value is available, and returns it with the elapsed time. Panics with the first and the last error
/// after the time limit.
#[track_caller]
pub fn eventually<T>(condition: &str, poll: impl FnMut() -> Result<T, String>) -> (T, Duration) {
    eventually_within(WAIT_SECONDS_MAX, condition, poll)
}

/// Polls like [`eventually`], with another time limit. Pass a constant that states the reason, such as a timeout of the
/// daemon after which the condition would be met anyway.
#[track_caller]
pub fn eventually_within<T>(
    seconds: u64,
    condition: &str,
    mut poll: impl FnMut() -> Result<T, String>,
) -> (T, Duration) {
    let started = Instant::now();
    let deadline = Duration::from_secs(seconds);
    let mut first_error = None;
    loop {
        // A slow poll may report a state from before the deadline.
        let is_last = started.elapsed() > deadline;
        let error = match poll() {
            Ok(value) => return (value, started.elapsed()),
            Err(error) => error,
        };
        let first = first_error.get_or_insert_with(|| error.clone());
        assert!(!is_last, "{condition}: not within {seconds} s; at last: {error}\nat first: {first}");
        thread::sleep((started.elapsed() / 5).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX));
    }
}

/// Repeats a command until it succeeds and prints all texts, and returns stdout.
///
/// Use it instead of [`CommandOutput::prints`] for state that no earlier step has waited for: logs, problems, counts of
/// replicas, and whatever another node has to learn.
#[track_caller]
pub fn eventually_prints(expected: &[&str], mut run: impl FnMut() -> CommandOutput) -> String {
    let poll = || {
        let output = run();
        if output.is_success() && expected.iter().all(|text| output.stdout.contains(text)) {
            Ok(output.stdout)
        } else {
            Err(format!("{output:#?}"))
        }
    };
    eventually(&format!("the command prints {expected:?}"), poll).0
}

/// Formats a duration in seconds.
pub fn format_duration(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}
