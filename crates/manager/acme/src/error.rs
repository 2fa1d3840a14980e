//! Errors of orders, and the time until the next one.

use std::time::Duration;

use instant_acme::Problem;
use model::{OrderFailure, Timestamp};

use crate::plan::OrderRequest;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
/// The pauses after consecutive failures. Let's Encrypt allows five failed validations per host and hour.
pub(crate) const BACKOFF: [Duration; 6] = {
    let seconds = Duration::from_secs;
    [
        seconds(5),
        seconds(MINUTE),
        seconds(5 * MINUTE),
        seconds(15 * MINUTE),
        seconds(45 * MINUTE),
        seconds(HOUR),
    ]
};
/// After a day of failures, the host is probably abandoned.
const ABANDONED: (usize, Duration) = (30, Duration::from_secs(6 * HOUR));
/// The pause after a rate limit without `Retry-After`, and the longest one: limits last up to a week.
const RATE_LIMIT_DEFAULT: Duration = Duration::from_secs(HOUR);
const RATE_LIMIT_MAX: Duration = Duration::from_secs(7 * 24 * HOUR);
const PROBLEM_PREFIX: &str = "urn:ietf:params:acme:error:";

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{}", describe_client_error(.0))]
    Client(#[from] instant_acme::Error),
    #[error("the validation failed: {}", describe(.0))]
    Validation(Box<Problem>),
    #[error("the ACME server has applied a rate limit: {detail}")]
    RateLimited { detail: String, retry_after: Option<Duration> },
    #[error("the ACME server offers none of the enabled challenges")]
    NoChallenge,
    #[error("the ACME server has marked the order as invalid")]
    InvalidOrder,
    #[error("not all nodes have received the challenge in time")]
    ChallengeNotApplied,
    #[error("the order did not complete in time")]
    Timeout,
    #[error("the ACME server has sent an unusable certificate: {0}")]
    Certificate(#[from] server_certificate::Error),
    #[error("create a key: {0}")]
    Key(#[from] server_certificate::generate::Error),
    #[error("store the state of the order: {0}")]
    Store(#[from] consensus::UpdateError),
}

impl Error {
    /// Returns the problem that the server has answered with, if it has this type (RFC 8555, section 6.7).
    pub fn problem(&self, name: &str) -> Option<&Problem> {
        let Self::Client(instant_acme::Error::Api(problem)) = self else { return None };
        (problem.r#type.as_deref()?.strip_prefix(PROBLEM_PREFIX) == Some(name)).then_some(problem)
    }

    pub fn to_failure(&self, request: &OrderRequest, message: String, now: Timestamp) -> OrderFailure {
        let previous = usize::try_from(request.failure_count).unwrap_or(usize::MAX);
        let backoff =
            if previous < ABANDONED.0 { BACKOFF[previous.min(BACKOFF.len() - 1)] } else { ABANDONED.1 };
        let (pause, rate_limited_by) = if let Self::RateLimited { retry_after, .. } = self {
            (
                retry_after.unwrap_or(RATE_LIMIT_DEFAULT).clamp(BACKOFF[0], RATE_LIMIT_MAX),
                Some(request.directory.clone()),
            )
        } else {
            (backoff, None)
        };
        OrderFailure {
            message,
            count: request.failure_count.saturating_add(1),
            retry_at: now.plus(pause),
            rate_limited_by,
        }
    }
}

fn describe_client_error(error: &instant_acme::Error) -> String {
    if let instant_acme::Error::Api(problem) = error {
        return format!("the ACME server has refused the order: {}", describe(problem));
    }
    format!("the request to the ACME server failed: {}", sanitize(&format::error_chain(error)))
}

pub(crate) fn describe(problem: &Problem) -> String {
    let details = problem.detail.iter().chain(problem.subproblems.iter().filter_map(|it| it.detail.as_ref()));
    let details = details.map(String::as_str).collect::<Vec<_>>().join("; ");
    sanitize(if details.is_empty() {
        problem.r#type.as_deref().unwrap_or("no reason given")
    } else {
        &details
    })
}

/// Servers quote the answers of other hosts, and the text goes into the log and to terminals.
fn sanitize(text: &str) -> String {
    const CHARS_MAX: usize = 500;
    text.chars().take(CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use model::AcmeSettings;

    use super::*;

    #[test]
    fn pause_grows_with_failures_unless_the_server_names_it() {
        let limited = |seconds: Option<u64>| Error::RateLimited {
            detail: String::new(),
            retry_after: seconds.map(Duration::from_secs),
        };
        let settings = AcmeSettings::default();

        for (error, failure_count, expected) in [
            (Error::Timeout, 0, 5),
            (Error::Timeout, 2, 300),
            (Error::Timeout, 20, 3600),
            (Error::Timeout, u32::MAX, 6 * 3600),
            (limited(Some(7200)), 0, 7200),
            (limited(Some(0)), 0, 5),
            (limited(Some(u64::MAX)), 0, 7 * 24 * 3600),
            (limited(None), 0, 3600),
        ] {
            let request = OrderRequest {
                host: String::new(),
                directory: String::new(),
                settings: settings.clone().into(),
                failure_count,
            };

            let failure = error.to_failure(&request, String::new(), Timestamp(0));

            assert_eq!(failure.retry_at, Timestamp::from_seconds(expected), "{error} {failure_count}");
        }
    }
}
