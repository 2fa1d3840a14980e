//! Conversion of flags to parameters of the API.

use engine_json::{InvalidTime, Time};
use format::duration;

use crate::Error;

/// A failure to fetch an object by its name.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    #[error("no such {kind}: {name}")]
    NotFound { kind: &'static str, name: String },
    #[error(transparent)]
    Request(#[from] Error),
}

/// A value of `--filter` without `=`.
#[derive(Debug, thiserror::Error)]
#[error("invalid argument {0:?} for \"-f, --filter\" flag: filter must be in the form key=value")]
pub struct InvalidFilter(String);

/// Replaces a 404 response by the error `no such KIND: NAME`.
pub fn or_no_such<T>(result: Result<T, Error>, kind: &'static str, name: &str) -> Result<T, LookupError> {
    match result {
        Err(error) if error.is_not_found() => Err(LookupError::NotFound { kind, name: name.to_owned() }),
        other => Ok(other?),
    }
}

/// Parses `--filter key=value` flags.
pub fn parse_filters(flags: &[String]) -> Result<engine_json::Filters, InvalidFilter> {
    let mut filters = engine_json::Filters::default();
    for flag in flags {
        let (key, value) = flag.split_once('=').ok_or_else(|| InvalidFilter(flag.clone()))?;
        filters.add(key.trim().to_ascii_lowercase(), value.trim());
    }
    Ok(filters)
}

/// Converts a timestamp to the format of the API. The text is a Unix time, a date, or a duration before `now`.
pub fn parse_timestamp(text: &str, now: Time) -> Result<String, InvalidTime> {
    if text.parse::<f64>().is_ok_and(|number| number >= 0.0) {
        return Ok(text.to_owned());
    }
    if let Ok(age) = duration::parse(text) {
        return Ok(seconds(now.nanoseconds().saturating_sub(age)));
    }
    let full = match text.len() {
        10 => format!("{text}T00:00:00Z"),
        16 => format!("{text}:00Z"),
        19 => format!("{text}Z"),
        _ => text.to_owned(),
    };
    Ok(seconds(full.parse::<Time>()?.nanoseconds()))
}

fn seconds(nanoseconds: i64) -> String {
    format!("{}.{:09}", nanoseconds.div_euclid(1_000_000_000), nanoseconds.rem_euclid(1_000_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_parsed_in_every_format() {
        let now = Time::from_nanoseconds(1_700_000_000_000_000_000);

        for (text, expected) in [
            ("1600000000", "1600000000"),
            ("10m", "1699999400.000000000"),
            ("2020-01-01", "1577836800.000000000"),
            ("2020-01-01T00:00", "1577836800.000000000"),
            ("2020-01-01T00:00:00", "1577836800.000000000"),
            ("2020-01-01T01:00:00.5+01:00", "1577836800.500000000"),
        ] {
            assert_eq!(parse_timestamp(text, now).unwrap(), expected);
        }
        assert!(parse_timestamp("soon", now).is_err());
    }
}
