//! The dates in response headers (RFC 9110, section 5.6.7), and the pause of `Retry-After`.

use std::time::{Duration, SystemTime};

use jiff::civil::DateTime;
use jiff::tz::Offset;
use reqwest::header::{DATE, HeaderMap, HeaderName, RETRY_AFTER};

/// The present format, and the two obsolete ones that recipients have to accept.
const FORMATS: [&str; 3] = ["%a, %d %b %Y %H:%M:%S GMT", "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"];

/// Returns the date in a header, such as `Last-Modified`.
pub fn header_date(headers: &HeaderMap, name: HeaderName) -> Option<SystemTime> {
    let text = headers.get(name)?.to_str().ok()?.trim();
    let date = FORMATS.into_iter().find_map(|format| DateTime::strptime(format, text).ok())?;
    Offset::UTC.to_timestamp(date).ok()?.try_into().ok()
}

/// Returns the pause that a response asks for: seconds, or the time until a date. That is relative to the server's clock,
/// which may differ from ours. A past date asks for nothing, so that the caller's backoff applies.
pub fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    if let Ok(seconds) = headers.get(RETRY_AFTER)?.to_str().ok()?.trim().parse() {
        return Some(Duration::from_secs(seconds));
    }
    let sent_at = header_date(headers, DATE).unwrap_or(now);
    header_date(headers, RETRY_AFTER)?.duration_since(sent_at).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        // Fri, 13 Feb 2009 23:31:00 GMT
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_234_567_860);
        for (value, date, expected) in [
            ("7", None, Some(7)),
            ("Fri, 13 Feb 2009 23:31:30 GMT", None, Some(30)),
            ("Friday, 13-Feb-09 23:31:30 GMT", None, Some(30)),
            ("Fri Feb 13 23:31:30 2009", None, Some(30)),
            ("Fri Feb  6 20:00:05 2009", Some("Fri, 06 Feb 2009 20:00:00 GMT"), Some(5)),
            ("Fri, 13 Feb 2009 20:00:05 GMT", None, None),
            ("-1", None, None),
            ("soon", None, None),
        ] {
            let mut headers = HeaderMap::from_iter([(RETRY_AFTER, value.parse().unwrap())]);
            headers.extend(date.map(|date| (DATE, date.parse().unwrap())));

            assert_eq!(retry_after(&headers, now), expected.map(Duration::from_secs), "{value}");
        }
    }
}
