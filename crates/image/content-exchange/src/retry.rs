//! The decision to repeat a request for which no source is left.

use std::error::Error;
use std::time::Duration;

use image::Fallback;
use tonic::{Code, Status};

/// The time after its first failure in which a request is repeated.
const RETRY_PERIOD: Duration = Duration::from_secs(60);
const DELAY_MIN: Duration = Duration::from_millis(250);
const DELAY_MAX: Duration = Duration::from_secs(5);

/// The kind of a failure to get content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// A node or the leader did not answer.
    Transient,
    /// The content is missing, unreadable or wrong.
    Permanent,
}

impl Failure {
    pub(crate) fn of(status: &Status) -> Self {
        // Only an error of the connection has a source. A node denies access until it has learned of a new reader.
        let is_transient = status.source().is_some()
            || matches!(
                status.code(),
                Code::Unavailable
                    | Code::DeadlineExceeded
                    | Code::Cancelled
                    | Code::Unknown
                    | Code::PermissionDenied
            );
        if is_transient { Self::Transient } else { Self::Permanent }
    }
}

/// Returns the delay before the next attempt, or `None` to give up. `failing_for` is `None` at the first failure.
pub(crate) fn delay(fallback: Fallback, failure: Failure, failing_for: Option<Duration>) -> Option<Duration> {
    if fallback != Fallback::Retry || failure == Failure::Permanent {
        return None;
    }
    match failing_for {
        // The excluded nodes may be those of other requests, and lack this content.
        None => Some(Duration::ZERO),
        Some(time) => (time < RETRY_PERIOD).then(|| time.clamp(DELAY_MIN, DELAY_MAX)),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn only_transient_failures_without_another_source_are_retried_for_a_minute() {
        let reset = Status::from_error(Box::new(io::Error::from(io::ErrorKind::ConnectionReset)));
        for (fallback, status, failing_for_ms, expected_ms) in [
            (Fallback::Retry, Status::unavailable(""), None, Some(0)),
            (Fallback::Retry, reset, Some(1), Some(250)),
            (Fallback::Retry, Status::deadline_exceeded(""), Some(2_000), Some(2_000)),
            (Fallback::Retry, Status::unavailable(""), Some(59_999), Some(5_000)),
            (Fallback::Retry, Status::unavailable(""), Some(60_000), None),
            (Fallback::Retry, Status::not_found(""), None, None),
            (Fallback::Retry, Status::internal("damaged layer"), None, None),
            (Fallback::Registry, Status::unavailable(""), None, None),
            (Fallback::None, Status::unavailable(""), None, None),
        ] {
            let actual = delay(fallback, Failure::of(&status), failing_for_ms.map(Duration::from_millis));
            assert_eq!(
                actual,
                expected_ms.map(Duration::from_millis),
                "{fallback:?} {status} {failing_for_ms:?}"
            );
        }
    }
}
