//! Conversions of timestamps in milliseconds since 1970, the format of the index.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the current time, or 0 if the clock is before 1970.
pub(crate) fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Converts a timestamp; 0 means unknown.
pub(crate) fn to_system_time(ms: u64) -> Option<SystemTime> {
    (ms > 0).then(|| UNIX_EPOCH + Duration::from_millis(ms))
}
