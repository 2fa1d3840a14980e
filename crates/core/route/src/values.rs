//! The values of options. Errors say what is expected.

use std::time::Duration;

use label::value;

use crate::{OptionError, RateLimit, Reason, shorten};

/// The name of the cookie of sticky sessions, unless the user has chosen one.
pub(crate) const STICKY_COOKIE: &str = "drover_replica";
/// A year, the minimum of the preload lists of browsers.
const HSTS_SECONDS: u64 = 365 * 24 * 3600;

pub(crate) fn expected(text: &str, expected: &'static str) -> Reason {
    Reason::Value { text: shorten(text), expected }
}

pub(crate) fn boolean(text: &str) -> Result<bool, Reason> {
    value::boolean(text).ok_or_else(|| expected(text, "true or false"))
}

/// Parses a boolean in Traefik's labels that must be a whole word.
pub(crate) fn boolean_word(text: &str) -> Result<bool, Reason> {
    value::boolean_word(text).ok_or_else(|| expected(text, "true or false"))
}

/// Parses a boolean as Go's `strconv.ParseBool` does.
pub(crate) fn go_boolean(text: &str) -> Result<bool, Reason> {
    format::boolean::parse_go(text).map_err(|_| expected(text, "true or false"))
}

/// Parses a number in Traefik's labels. Go takes a number with a leading zero for octal.
pub(crate) fn go_integer<T: std::str::FromStr>(text: &str) -> Result<T, Reason> {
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
    value::size_bytes(text)
        .filter(|bytes| *bytes > 0)
        .ok_or_else(|| expected(text, "a size above 0, such as 500kB or 10MB"))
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
    if let Some(is_sticky) = value::boolean_word(text) {
        return Ok(is_sticky.then(|| STICKY_COOKIE.to_owned()));
    }
    match is_name(text) {
        true => Ok(Some(text.to_owned())),
        false => Err(expected(text, "true, false, or the name of a cookie")),
    }
}

/// Parses a number of seconds, a boolean or a duration.
pub(crate) fn hsts_seconds(text: &str) -> Result<Option<u64>, Reason> {
    let switch = || value::boolean(text).map(|is_on| is_on.then_some(HSTS_SECONDS));
    let duration = || value::duration(text).map(|duration| Some(duration.as_secs()));
    let seconds = text.parse().ok().map(Some).or_else(switch).or_else(duration);
    seconds.ok_or_else(|| {
        expected(text, "true, false, a number of seconds, or a duration in s, m or h, such as 24h")
    })
}

pub(crate) fn timeout(text: &str) -> Result<Duration, Reason> {
    value::duration(text).ok_or_else(|| expected(text, "a duration such as 30s, or 0 for no limit"))
}

/// Returns `true` for the name of a header, a cookie or an option set.
pub(crate) fn is_name(text: &str) -> bool {
    (1..=128).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

/// Parses 1 to `max` items.
pub(crate) fn bounded_list<'t, T>(
    items: impl Iterator<Item = &'t str>,
    max: usize,
    parse: impl Fn(&'t str) -> Result<T, Reason>,
) -> Result<Vec<T>, Reason> {
    let items: Vec<&str> = items.take(max + 1).collect();
    if !(1..=max).contains(&items.len()) {
        return Err(OptionError::ItemCount { max }.into());
    }
    items.into_iter().map(parse).collect()
}

/// Returns the items separated by commas or white space.
pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c == ',' || c.is_whitespace()).filter(|word| !word.is_empty())
}

pub(crate) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty())
}

/// Returns the items separated by commas.
pub(crate) fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}
