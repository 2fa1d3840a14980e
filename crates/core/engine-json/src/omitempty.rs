//! Omission and encoding of values as by Go's `encoding/json`.

use std::time::Duration;

use model::Invalid;
use serde::Serializer;

/// Returns `true` if Go's `omitempty` omits the value.
pub(crate) fn empty<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Serializes a ratio as Go does: `0`, not `0.0`, and `0.1`, not the nearest double of its 32 bits.
pub(crate) fn ratio<S: Serializer>(value: &f32, serializer: S) -> Result<S::Ok, S::Error> {
    if *value == 0.0 || *value == 1.0 {
        return serializer.serialize_u8(*value as u8);
    }
    let shortest = value.to_string().parse().unwrap_or(f64::from(*value));
    serializer.serialize_f64(shortest)
}

/// Converts nanoseconds, which must not be negative.
pub(crate) fn duration(nanoseconds: i64, field: &str) -> Result<Duration, Invalid> {
    u64::try_from(nanoseconds)
        .map(Duration::from_nanos)
        .map_err(|_| Invalid::because(format!("{field} cannot be negative")))
}

/// Returns the nanoseconds of a duration, saturating at the maximum.
pub(crate) fn nanoseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}
