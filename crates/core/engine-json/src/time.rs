//! Timestamps as Go encodes them: RFC 3339 with nanoseconds, and a zero time in the year 1.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use model::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const ZERO: &str = "0001-01-01T00:00:00Z";

/// A point in time; the default is Go's zero time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Time(Timestamp);

impl Time {
    /// Returns the current time.
    pub fn now() -> Self {
        SystemTime::now().into()
    }

    /// Returns `true` for Go's zero time, which means that no time is set.
    pub fn is_zero(self) -> bool {
        self.0 == Timestamp::default()
    }

    /// Creates a time from nanoseconds since 1970-01-01 UTC.
    pub const fn from_nanoseconds(nanoseconds: i64) -> Self {
        Self(Timestamp(nanoseconds))
    }

    /// Returns the nanoseconds since 1970-01-01 UTC.
    pub const fn nanoseconds(self) -> i64 {
        self.0.0
    }

    /// Returns the time that has passed since `earlier`; zero if that is not in the past.
    pub fn since(self, earlier: Self) -> Duration {
        self.0.duration_since(earlier.0)
    }

    /// Formats the time with nine digits after the decimal point, as in logs, where times are aligned.
    pub fn to_fixed_width(self) -> String {
        format!("{:.9}", self.to_utc())
    }

    fn to_utc(self) -> jiff::Timestamp {
        jiff::Timestamp::from_nanosecond(self.0.0.into())
            .expect("64 bits of nanoseconds reach the years 1677 to 2262, which the type holds")
    }
}

/// Converts the time of the operating system; times before 1970 become the zero time.
impl From<SystemTime> for Time {
    fn from(time: SystemTime) -> Self {
        let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        Self::from_nanoseconds(i64::try_from(since_epoch.as_nanos()).unwrap_or(i64::MAX))
    }
}

/// Converts a time; times before 1970 become 1970.
impl From<Time> for SystemTime {
    fn from(time: Time) -> Self {
        UNIX_EPOCH + Duration::from_nanos(u64::try_from(time.nanoseconds()).unwrap_or(0))
    }
}

impl From<Timestamp> for Time {
    fn from(timestamp: Timestamp) -> Self {
        Self(timestamp)
    }
}

impl From<Time> for Timestamp {
    fn from(time: Time) -> Self {
        time.0
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_zero() {
            return f.write_str(ZERO);
        }
        // The format drops trailing zeros of the fraction, as Go's RFC3339Nano does.
        write!(f, "{}", self.to_utc())
    }
}

/// The error for a text that is not a timestamp.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a time such as 2006-01-02T15:04:05.999999999Z")]
pub struct InvalidTime(String);

impl FromStr for Time {
    type Err = InvalidTime;

    fn from_str(text: &str) -> Result<Self, InvalidTime> {
        if text == ZERO {
            return Ok(Self::default());
        }
        let refuse = || InvalidTime(text.chars().take(64).collect());
        let time: jiff::Timestamp = text.parse().map_err(|_| refuse())?;
        i64::try_from(time.as_nanosecond()).map(|nanos| Self(Timestamp(nanos))).map_err(|_| refuse())
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        if text.is_empty() { Ok(Self::default()) } else { text.parse().map_err(serde::de::Error::custom) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn arbitrary_timestamp_round_trips(nanoseconds in any::<i64>()) {
            let time = Time::from_nanoseconds(nanoseconds);

            prop_assert_eq!(time.to_string().parse(), Ok(time));
        }
    }

    #[test]
    fn system_time_round_trips() {
        let time = UNIX_EPOCH + Duration::new(1_700_000_000, 120_000_000);

        assert_eq!(Time::from(time).to_fixed_width(), "2023-11-14T22:13:20.120000000Z");
        assert_eq!(SystemTime::from(Time::from(time)), time);
        assert_eq!(Time::from(UNIX_EPOCH - Duration::from_secs(1)), Time::default());
    }

    #[test]
    fn timestamps_use_the_go_format_and_round_trip() {
        for (nanos, text) in [
            (0, "0001-01-01T00:00:00Z"),
            (1_700_000_000_000_000_000, "2023-11-14T22:13:20Z"),
            (1_700_000_000_120_000_000, "2023-11-14T22:13:20.12Z"),
            (1_700_000_000_000_000_001, "2023-11-14T22:13:20.000000001Z"),
        ] {
            let time = Time(Timestamp(nanos));

            assert_eq!(time.to_string(), text);
            assert_eq!(text.parse(), Ok(time));
        }
        assert!("yesterday".parse::<Time>().is_err());
        assert_eq!("2023-11-14T23:13:20+01:00".parse(), Ok(Time(Timestamp(1_700_000_000_000_000_000))));
    }
}
