//! Durations in the format of Go, and elapsed times in the format of Docker.
//!
//! No library is used, because `humantime` and `jiff` also read days and years, and leave out the zero seconds of Go's
//! `1h30m0s`.

use std::time::Duration;

/// An error in parsing a duration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text does not consist of numbers and units, or the duration is too long.
    #[error("time: invalid duration {text:?}")]
    Unreadable { text: String },
    /// A number has no unit.
    #[error("time: missing unit in duration {text:?}")]
    MissingUnit { text: String },
    /// A unit is not one of Go's.
    #[error("time: unknown unit {unit:?} in duration {text:?}")]
    UnknownUnit { unit: String, text: String },
    #[error("it must not be negative")]
    Negative,
}

/// The units, in nanoseconds. The prefix for a millionth may be the micro sign or the Greek letter.
const UNITS: [(&str, u64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];
/// The further units of compose files.
const LONG_UNITS: [(&str, u64); 2] = [("d", 86_400_000_000_000), ("w", 604_800_000_000_000)];
/// The number of digits after a decimal point that count; the rest is below a nanosecond.
const FRACTION_DIGITS_MAX: usize = 18;

/// Parses a duration such as `1h30m` or `500ms`, as Go's `time.ParseDuration` does, and returns nanoseconds.
pub fn parse(text: &str) -> Result<i64, Error> {
    parse_with(text, &[])
}

/// Parses a duration that may also have days of 24 hours and weeks, as Compose does.
pub fn parse_with_days(text: &str) -> Result<i64, Error> {
    parse_with(text, &LONG_UNITS)
}

fn parse_with(text: &str, further_units: &[(&str, u64)]) -> Result<i64, Error> {
    let unreadable = || Error::Unreadable { text: text.to_owned() };
    let (sign, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Ok(0);
    }
    if rest.is_empty() {
        return Err(unreadable());
    }
    let mut nanoseconds: i128 = 0;
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(is_unit).unwrap_or(rest.len()));
        let (unit, after) = after.split_at(after.find(|c| !is_unit(c)).unwrap_or(after.len()));
        if number.is_empty() {
            return Err(unreadable());
        }
        let Some((_, factor)) = UNITS.iter().chain(further_units).find(|(name, _)| *name == unit) else {
            let text = text.to_owned();
            return Err(match unit {
                "" => Error::MissingUnit { text },
                unit => Error::UnknownUnit { unit: unit.to_owned(), text },
            });
        };
        let amount = scale(number, *factor).ok_or_else(unreadable)?;
        nanoseconds = nanoseconds.checked_add(amount).ok_or_else(unreadable)?;
        rest = after;
    }
    i64::try_from(sign * nanoseconds).map_err(|_| unreadable())
}

/// Parses a duration that is not negative.
pub fn parse_unsigned(text: &str) -> Result<Duration, Error> {
    u64::try_from(parse(text)?).map(Duration::from_nanos).map_err(|_| Error::Negative)
}

fn is_unit(c: char) -> bool {
    !c.is_ascii_digit() && c != '.'
}

/// Multiplies a decimal number such as `1.5`, `1.` or `.5`, and rounds down.
fn scale(number: &str, factor: u64) -> Option<i128> {
    let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
    if integer.is_empty() && fraction.is_empty() {
        return None;
    }
    let parse = |digits: &str| if digits.is_empty() { Some(0) } else { digits.parse::<u64>().ok() };
    let integer = i128::from(parse(integer)?) * i128::from(factor);
    if fraction.contains('.') {
        return None;
    }
    let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS_MAX)];
    let divisor = 10_i128.pow(u32::try_from(fraction.len()).ok()?);
    Some(integer + i128::from(parse(fraction)?) * i128::from(factor) / divisor)
}

/// Formats nanoseconds as Go does: `1h0m5s`, `1.5s`, `500ms`.
pub fn go_duration(nanoseconds: i64) -> String {
    let sign = if nanoseconds < 0 { "-" } else { "" };
    let total = nanoseconds.unsigned_abs();
    if total == 0 {
        return "0s".into();
    }
    if total < 1_000_000_000 {
        let (unit, name) = match total {
            1_000_000.. => (1e6, "ms"),
            1_000.. => (1e3, "µs"),
            _ => (1.0, "ns"),
        };
        return format!("{sign}{}{name}", total as f64 / unit);
    }
    let (hours, minutes) = (total / 3_600_000_000_000, total / 60_000_000_000 % 60);
    let seconds = (total % 60_000_000_000) as f64 / 1e9;
    match (hours, minutes) {
        (0, 0) => format!("{sign}{seconds}s"),
        (0, minutes) => format!("{sign}{minutes}m{seconds}s"),
        (hours, minutes) => format!("{sign}{hours}h{minutes}m{seconds}s"),
    }
}

/// Formats a time in UTC as Go does: `2006-01-02T15:04:05.5Z` becomes `2006-01-02 15:04:05.5 +0000 UTC`.
pub fn go_time(utc: &str) -> String {
    utc.replace('T', " ").replace('Z', " +0000 UTC")
}

/// Formats a duration for people, as Docker does: `About a minute`, `3 days`.
pub fn human(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let (minutes, hours) = (seconds / 60, (duration.as_secs_f64() / 3600.0).round() as u64);
    match (seconds, minutes, hours) {
        (0, _, _) => "Less than a second".into(),
        (1, _, _) => "1 second".into(),
        (2..60, _, _) => format!("{seconds} seconds"),
        (_, 1, _) => "About a minute".into(),
        (_, 2..60, _) => format!("{minutes} minutes"),
        (_, _, 1) => "About an hour".into(),
        (_, _, 2..48) => format!("{hours} hours"),
        (_, _, 48..336) => format!("{} days", hours / 24),
        (_, _, 336..1440) => format!("{} weeks", hours / 24 / 7),
        (_, _, 1440..17520) => format!("{} months", hours / 24 / 30),
        _ => format!("{} years", hours / 24 / 365),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_and_formatted_as_in_go() {
        for (text, nanoseconds, expected) in [
            ("5s", 5_000_000_000, "5s"),
            ("0", 0, "0s"),
            ("0s", 0, "0s"),
            ("1h30m", 5_400_000_000_000, "1h30m0s"),
            ("1.5s", 1_500_000_000, "1.5s"),
            ("500ms", 500_000_000, "500ms"),
            ("90s", 90_000_000_000, "1m30s"),
            ("-1s", -1_000_000_000, "-1s"),
            ("2160h0m0s", 7_776_000_000_000_000, "2160h0m0s"),
            ("10us", 10_000, "10µs"),
            ("+1.h.5m", 3_630_000_000_000, "1h0m30s"),
            ("0.1000000000000000000001s", 100_000_000, "100ms"),
            ("9223372036854775807ns", i64::MAX, "2562047h47m16.854775807s"),
            ("-9223372036854775808ns", i64::MIN, "-2562047h47m16.854775808s"),
        ] {
            assert_eq!(parse(text).unwrap(), nanoseconds, "{text}");
            assert_eq!(go_duration(nanoseconds), expected);
        }
        for bad in
            ["", "5", "s", ".s", "1.5.5s", "5x", "1h5", "-", "--1s", "9223372036854775808ns", "999999999999h"]
        {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn human_readable_durations_match_docker() {
        for (seconds, expected) in [
            (0, "Less than a second"),
            (1, "1 second"),
            (59, "59 seconds"),
            (60, "About a minute"),
            (119, "About a minute"),
            (120, "2 minutes"),
            (3600, "About an hour"),
            (5400, "2 hours"),
            (2 * 86400, "2 days"),
            (14 * 86400, "2 weeks"),
            (90 * 86400, "3 months"),
            (800 * 86400, "2 years"),
        ] {
            assert_eq!(human(Duration::from_secs(seconds)), expected, "{seconds}");
        }
    }
}
