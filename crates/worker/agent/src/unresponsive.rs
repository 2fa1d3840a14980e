//! Decides how long a node waits for managers to declare an [unresponsive](model::CheckFailure::Unresponsive) task unhealthy.

use std::time::Duration;

use model::Task;

/// The time for managers to store the report. It expires without a leader.
const CONFIRMATION_TIMEOUT: Duration =
    if cfg!(test) { Duration::from_millis(200) } else { Duration::from_secs(5) };
/// The replacements of other replicas may never become ready, for example because this task holds a lock.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// Returns the time from its report after which the node treats a task as unhealthy. `assigned` is the task as managers know it.
pub(crate) fn stop_delay(assigned: &Task) -> Duration {
    if assigned.is_unhealthy() || assigned.is_job {
        Duration::ZERO
    } else if assigned.is_unresponsive() {
        WAIT_MAX
    } else {
        CONFIRMATION_TIMEOUT
    }
}
