//! The wall clock of the program, as timestamps.

use std::time::SystemTime;

use engine_json::Time;
use model::Timestamp;

/// Returns the current time.
pub fn now() -> Timestamp {
    Time::now().into()
}

/// Converts a system time to a timestamp; times before 1970 become 0.
pub fn timestamp(time: SystemTime) -> Timestamp {
    Time::from(time).into()
}

/// Converts a timestamp to a system time.
pub fn system_time(at: Timestamp) -> SystemTime {
    Time::from(at).into()
}
