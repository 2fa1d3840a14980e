//! The drain timeout of a service's tasks, stored in a label.

use std::time::Duration;

use crate::{Invalid, Labels, label_duration};

/// The label with the timeout, such as `500ms`, `30s` or `5m`.
pub const DRAIN_TIMEOUT_LABEL: &str = "drover.drain.timeout";
/// Long enough for most requests, and short enough to wait for.
const DEFAULT: Duration = Duration::from_secs(10);

/// Returns the drain timeout: the longest time that a stopping task gets to finish its open connections and requests.
/// Zero stops it as soon as it receives no new ones.
pub fn drain_timeout(labels: &Labels) -> Duration {
    labels.get(DRAIN_TIMEOUT_LABEL).and_then(|value| label_duration::parse(value)).unwrap_or(DEFAULT)
}

/// Validates the label.
pub(crate) fn validate(labels: &Labels) -> Result<(), Invalid> {
    match labels.get(DRAIN_TIMEOUT_LABEL) {
        Some(value) if label_duration::parse(value).is_none() => Err(Invalid::because(format!(
            "invalid value {value:?} of the label {DRAIN_TIMEOUT_LABEL}: use {}",
            label_duration::SYNTAX
        ))),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_label_says_how_long() {
        let cases = [
            ("500ms", Some(500)),
            ("30s", Some(30_000)),
            ("5m", Some(300_000)),
            ("0", Some(0)),
            ("0s", Some(0)),
            ("30", None),
            ("", None),
            ("s", None),
            ("1.5s", None),
            ("-1s", None),
            ("99999999999s", None),
            ("1h30m", Some(5_400_000)),
            ("1m30", None),
        ];

        for (value, expected) in cases {
            let labels: Labels = [(DRAIN_TIMEOUT_LABEL.to_owned(), value.to_owned())].into();

            assert_eq!(validate(&labels).is_ok(), expected.is_some(), "{value:?}");
            let expected = expected.map_or(DEFAULT, Duration::from_millis);
            assert_eq!(drain_timeout(&labels), expected, "{value:?}");
        }
        assert_eq!(drain_timeout(&Labels::new()), DEFAULT);
    }
}
