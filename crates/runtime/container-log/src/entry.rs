//! The log format of Docker's `json-file` driver: a JSON object per line.

use std::collections::BTreeMap;
use std::time::SystemTime;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// An output stream of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogStream {
    Stdout,
    Stderr,
}

/// A log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    pub stream: LogStream,
    /// The time at which the shim read the output.
    pub at: SystemTime,
    /// The text with its line feed, which is missing in parts of a long line and in an incomplete last line.
    pub line: String,
}

#[derive(Serialize, Deserialize)]
struct Entry<'a> {
    log: std::borrow::Cow<'a, str>,
    stream: LogStream,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    attrs: Option<&'a BTreeMap<String, String>>,
    time: std::borrow::Cow<'a, str>,
}

/// Encodes a log entry and appends it to `out`.
pub(crate) fn encode(
    out: &mut Vec<u8>,
    stream: LogStream,
    at: SystemTime,
    text: &[u8],
    attributes: &BTreeMap<String, String>,
) {
    let attrs = Some(attributes).filter(|attributes| !attributes.is_empty());
    let entry = Entry { log: String::from_utf8_lossy(text), stream, attrs, time: rfc3339_nano(at).into() };
    serde_json::to_writer(&mut *out, &entry).expect("strings always have a JSON form");
    out.push(b'\n');
}

/// Decodes a log entry; returns `None` if it is damaged.
pub fn decode(line: &[u8]) -> Option<LogLine> {
    let Entry { log, stream, attrs: _, time } = serde_json::from_slice(line).ok()?;
    let at: Timestamp = time.parse().ok()?;
    Some(LogLine { stream, at: at.try_into().ok()?, line: log.into_owned() })
}

/// Formats a time as Go's `RFC3339Nano`: in UTC, without trailing zeros in the fraction.
pub fn rfc3339_nano(at: SystemTime) -> String {
    Timestamp::try_from(at).unwrap_or_default().to_string()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn entry_format_matches_docker() {
        let at = SystemTime::UNIX_EPOCH + Duration::new(1_700_000_000, 120_000_000);
        let mut out = Vec::new();

        encode(&mut out, LogStream::Stderr, at, b"say \"hi\"\xff\n", &BTreeMap::new());

        let text = String::from_utf8(out).unwrap();
        assert_eq!(
            text,
            "{\"log\":\"say \\\"hi\\\"\u{fffd}\\n\",\"stream\":\"stderr\",\"time\":\"2023-11-14T22:13:20.12Z\"}\n"
        );
        let line = decode(text.as_bytes()).unwrap();
        assert_eq!((line.stream, line.at), (LogStream::Stderr, at));
    }

    #[test]
    fn attributes_are_where_log_collectors_read_them() {
        let mut out = Vec::new();

        encode(
            &mut out,
            LogStream::Stdout,
            SystemTime::UNIX_EPOCH,
            b"a",
            &[("tag".into(), "web".into())].into(),
        );

        let expected = r#"{"log":"a","stream":"stdout","attrs":{"tag":"web"},"time":"1970-01-01T00:00:00Z"}"#;
        assert_eq!(out.trim_ascii_end(), expected.as_bytes());
        assert_eq!(decode(&out).unwrap().line, "a");
    }

    #[test]
    fn whole_seconds_have_no_fraction() {
        assert_eq!(rfc3339_nano(SystemTime::UNIX_EPOCH), "1970-01-01T00:00:00Z");
    }
}
