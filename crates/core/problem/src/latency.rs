//! The times between an observation of a node and its problem, in a cluster whose evaluation takes little time.

use std::time::Duration;

/// The time from the beginning of a failure within which it is named.
pub const NAMING_TIME_MAX: Duration = Duration::from_secs(30);
/// The time within which a node announces a changed report, whatever its heartbeat period.
pub const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which the leader fetches the announced reports.
pub const FETCH_INTERVAL: Duration = Duration::from_millis(500);
/// The shortest pause between two evaluations.
pub const EVALUATION_PAUSE_MIN: Duration = Duration::from_secs(1);

/// Longer than the time between two samples, so that the load of a start has left the report of a ready task.
pub const CPU_DELAY: Duration = Duration::from_secs(6);
/// The time in which a new port reaches the status of its task.
pub const REFUSAL_DELAY: Duration = Duration::from_secs(2);
/// The time in which the leader reads the log of a task whose requests fail. Nodes have already waited.
pub const LOG_DELAY: Duration = Duration::from_secs(1);
/// The time after which a request that waits for its authentication counts as an error.
pub const AUTHENTICATION_WAIT_MAX: Duration = Duration::from_secs(5);

/// Returns the longest time until a problem opens, from the time that a node needs to observe it and its delay.
pub const fn naming_time(observation: Duration, delay: Duration) -> Duration {
    let delivery = ANNOUNCE_INTERVAL.saturating_add(FETCH_INTERVAL).saturating_add(EVALUATION_PAUSE_MIN);
    observation.saturating_add(delivery).saturating_add(delay)
}

/// Returns the delay of a problem that the cluster state shows at once.
///
/// # Panics
///
/// If the problem would open after [`NAMING_TIME_MAX`]. In a constant, that fails the build.
pub const fn checked_delay(delay: Duration) -> Duration {
    assert!(naming_time(Duration::ZERO, delay).as_millis() <= NAMING_TIME_MAX.as_millis());
    delay
}
