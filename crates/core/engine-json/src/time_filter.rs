//! Times in parameters and filters: Unix timestamps, dates, or durations before now.

use crate::Time;

const SECOND_NS: i64 = 1_000_000_000;

/// The error for a text that is not a time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is no time: expected seconds since 1970, a date such as 2006-01-02T15:04:05Z, or a duration such as 1h30m"
)]
pub struct InvalidTimeFilter(String);

impl Time {
    /// Parses a time in a parameter or a filter: seconds since 1970 with an optional fraction, a date with or without
    /// a time of day, or a duration before `now`.
    pub fn from_filter(text: &str, now: Self) -> Result<Self, InvalidTimeFilter> {
        let moment = parse_unix_seconds(text)
            .or_else(|| format::duration::parse(text).ok().and_then(|ago| now.nanoseconds().checked_sub(ago)))
            .map(Self::from_nanoseconds)
            .or_else(|| parse_date(text));
        moment.ok_or_else(|| InvalidTimeFilter(text.chars().take(64).collect()))
    }
}

fn parse_unix_seconds(text: &str) -> Option<i64> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let seconds: i64 = seconds.parse().ok()?;
    seconds.checked_mul(SECOND_NS)?.checked_add(parse_fraction(fraction)?)
}

/// Converts the digits after a decimal point to nanoseconds. Digits after the ninth are ignored.
fn parse_fraction(digits: &str) -> Option<i64> {
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    format!("{:0<9.9}", digits).parse().ok()
}

/// Parses a date, with a time of day or for midnight. The time zone, the seconds and the minutes may be missing, and UTC
/// is the default.
fn parse_date(text: &str) -> Option<Time> {
    let local = text.strip_suffix('Z').unwrap_or(text);
    let with_end = |end: &&str| format!("{local}{end}").parse().ok();
    text.parse().ok().or_else(|| ["Z", ":00Z", ":00:00Z", "T00:00:00Z"].iter().find_map(with_end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_filter_parsing_matches_docker() {
        let now = Time::from_nanoseconds(10_000 * SECOND_NS);
        let read = |text: &str| Time::from_filter(text, now).map(Time::nanoseconds);

        for (text, nanoseconds) in [
            ("1700000000", 1_700_000_000 * SECOND_NS),
            ("1.5", 1_500_000_000),
            ("1.000000001", 1_000_000_001),
            ("10s", 9_990 * SECOND_NS),
            ("1h30m", (10_000 - 5_400) * SECOND_NS),
            ("1.5h", (10_000 - 5_400) * SECOND_NS),
            ("1500ms", 9_998_500_000_000),
            ("1970-01-02", 86_400 * SECOND_NS),
            ("1970-01-02Z", 86_400 * SECOND_NS),
            ("1970-01-02T01", 90_000 * SECOND_NS),
            ("1970-01-02T00:01", 86_460 * SECOND_NS),
            ("1970-01-02T00:00:01", 86_401 * SECOND_NS),
            ("1970-01-02T00:00:01.5", 86_401 * SECOND_NS + SECOND_NS / 2),
            ("1970-01-02T00:00:01.5Z", 86_401 * SECOND_NS + SECOND_NS / 2),
            ("1970-01-02T01:00:00+01:00", 86_400 * SECOND_NS),
        ] {
            assert_eq!(read(text), Ok(nanoseconds), "{text}");
        }
        for bad in ["", "x", "1.x", "5d", "h", "1h1", "99999999999999h", "1970-13-01"] {
            assert_eq!(read(bad), Err(InvalidTimeFilter(bad.into())), "{bad}");
        }
    }
}
