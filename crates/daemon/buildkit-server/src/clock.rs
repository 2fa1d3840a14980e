//! The current time, in the units of the cache and of the protocol.

use std::time::{SystemTime, UNIX_EPOCH};

use buildkit_wire::Timestamp;

/// Returns the milliseconds since 1970.
pub(crate) fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64)
}

pub(crate) fn timestamp(time_ms: u64) -> Timestamp {
    Timestamp { seconds: (time_ms / 1000) as i64, nanos: (time_ms % 1000) as i32 * 1_000_000 }
}
