//! Metadata that all objects have: version, timestamps and labels.

use std::collections::BTreeMap;
use std::time::Duration;

/// Labels, ordered by key.
pub type Labels = BTreeMap<String, String>;

/// The index of the log entry that last wrote an object; 0 before its first write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Version(pub u64);

impl Version {
    /// The number of log indexes that a restore skips. The former cluster went on after the backup, and agents and clients
    /// remember its log indexes and versions, which must not be used again for something else.
    pub const RESTORE_GAP: u64 = 1_000_000_000;
}

/// A time in nanoseconds since 1970-01-01 UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// Converts seconds since 1970. Certificates can name times beyond the range, which become its end.
    pub fn from_seconds(seconds: i64) -> Self {
        Self(seconds.saturating_mul(1_000_000_000))
    }

    /// Returns the time `after` later, saturating at the last representable one.
    pub fn plus(self, after: Duration) -> Self {
        Self(self.0.saturating_add(i64::try_from(after.as_nanos()).unwrap_or(i64::MAX)))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    pub fn duration_since(self, earlier: Self) -> Duration {
        Duration::from_nanos(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }
}

/// The version and timestamps of an object. Written by: `store`, when it applies a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Meta {
    pub version: Version,
    pub created_at: Timestamp,
    /// The time of the last write.
    pub updated_at: Timestamp,
}
