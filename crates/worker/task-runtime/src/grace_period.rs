//! The time between the stop signal of a task and SIGKILL.

use std::time::Duration;

use model::ContainerSpec;

/// The default for a program without a handler for its stop signal. The kernel discards that signal for process 1, and ends any
/// other process at once.
const WITHOUT_HANDLER: Duration = Duration::from_millis(500);

/// What the default grace period of a container depends on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StopFacts {
    pub lacks_stop_handler: bool,
    /// Without the stop signal, a database below a shell still uses its grace period, to write what it has acknowledged
    /// asynchronously.
    pub has_database: bool,
}

/// Returns the grace period of a task whose spec has none.
pub(crate) fn default(facts: StopFacts) -> Duration {
    if facts.lacks_stop_handler && !facts.has_database {
        WITHOUT_HANDLER
    } else {
        ContainerSpec::STOP_GRACE_DEFAULT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_program_without_a_handler_and_without_a_database_is_killed_early() {
        for (lacks_stop_handler, has_database, milliseconds) in
            [(true, false, 500), (true, true, 10_000), (false, false, 10_000), (false, true, 10_000)]
        {
            let facts = StopFacts { lacks_stop_handler, has_database };

            assert_eq!(default(facts), Duration::from_millis(milliseconds), "{facts:?}");
        }
    }
}
