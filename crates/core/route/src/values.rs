//! The values of options. Errors say what is expected.

use std::time::Duration;

use crate::{RateLimit, Reason, shorten};

/// The name of the cookie of sticky sessions, unless the user has chosen one.
const STICKY_COOKIE: &str = "drover_replica";
/// A year, the minimum of the preload lists of browsers.
const HSTS_SECONDS: u64 = 365 * 24 * 3600;

fn expected(text: &str, expected: &'static str) -> Reason {
    Reason::Value { text: shorten(text), expected }
}

pub(crate) fn boolean(text: &str) -> Result<bool, Reason> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Ok(true),
        "false" | "no" | "off" => Ok(false),
        _ => Err(expected(text, "true or false")),
    }
}

/// Parses a boolean as Go's `strconv.ParseBool` does.
pub(crate) fn go_boolean(text: &str) -> Result<bool, Reason> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        _ => Err(expected(text, "true or false")),
    }
}

/// Parses the priority of a router. Go takes a number with a leading zero for octal.
pub(crate) fn priority(text: &str) -> Result<i64, Reason> {
    let is_octal = matches!(text.trim_start_matches(['+', '-']).as_bytes(), [b'0', _, ..]);
    text.parse()
        .ok()
        .filter(|_| !is_octal)
        .ok_or_else(|| expected(text, "a whole number without leading zeros"))
}

pub(crate) fn port(text: &str) -> Result<u16, Reason> {
    text.parse().ok().filter(|port| *port != 0).ok_or_else(|| expected(text, "a port from 1 to 65535"))
}

pub(crate) fn weight(text: &str) -> Result<u16, Reason> {
    let number = text.strip_suffix('%').unwrap_or(text);
    number.parse().map_err(|_| expected(text, "a whole number from 0 to 65535"))
}

/// Parses a size with the binary units of Docker.
pub(crate) fn size_bytes(text: &str) -> Result<u64, Reason> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let factor = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "b" => Some(1),
        "k" | "kb" | "kib" => Some(1 << 10),
        "m" | "mb" | "mib" => Some(1 << 20),
        "g" | "gb" | "gib" => Some(1 << 30),
        _ => None,
    };
    let bytes = factor.and_then(|factor| number.parse::<u64>().ok()?.checked_mul(factor));
    bytes
        .filter(|bytes| *bytes > 0)
        .ok_or_else(|| expected(text, "a whole size above 0, such as 500kB or 10MB"))
}

pub(crate) fn rate_limit(text: &str) -> Result<RateLimit, Reason> {
    let limit = text.split_once('/').and_then(|(requests, unit)| {
        let seconds = match unit.trim() {
            "s" | "second" => 1,
            "m" | "min" | "minute" => 60,
            "h" | "hour" => 3600,
            _ => return None,
        };
        Some(RateLimit { requests: requests.trim().parse().ok()?, period: Duration::from_secs(seconds) })
    });
    limit.ok_or_else(|| expected(text, "a rate such as 100/s, 600/m or 1000/h"))
}

/// Parses a boolean, or the name of a cookie.
pub(crate) fn sticky_cookie(text: &str) -> Result<Option<String>, Reason> {
    if let Ok(is_sticky) = boolean(text) {
        return Ok(is_sticky.then(|| STICKY_COOKIE.to_owned()));
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    match (1..=128).contains(&text.len()) && text.bytes().all(is_allowed) {
        true => Ok(Some(text.to_owned())),
        false => Err(expected(text, "true, false, or the name of a cookie")),
    }
}

/// Parses a boolean, or a number of seconds.
pub(crate) fn hsts_seconds(text: &str) -> Result<Option<u64>, Reason> {
    let seconds =
        boolean(text).map(|is_on| is_on.then_some(HSTS_SECONDS)).or_else(|_| text.parse().map(Some));
    seconds.map_err(|_| expected(text, "true, false, or a number of seconds"))
}

/// Returns the items between commas.
pub(crate) fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}
