//! Errors of orders and revocations, and the time until the next one.

use std::time::Duration;

use instant_acme::Problem;
use model::{OrderFailure, Timestamp};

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
/// The last one is not in RFC 8555, but servers send it.
pub(crate) const CONTACT_PROBLEMS: [&str; 3] = ["invalidContact", "unsupportedContact", "invalidEmail"];

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{}", describe_client_error(.0))]
    Client(#[from] instant_acme::Error),
    #[error("the validation failed: {}", describe(.0))]
    Validation(Box<Problem>),
    #[error("the ACME server has applied a rate limit: {detail}")]
    RateLimited { detail: String, retry_after: Option<Duration> },
    #[error("the ACME server has asked for a pause: {detail}")]
    Unavailable { detail: String, retry_after: Duration },
    #[error(
        "the ACME server has not accepted the TXT record {name}: {advice}; the validation failed: {detail}"
    )]
    DnsValidation { name: String, advice: String, detail: String },
    #[error("the DNS provider has failed: {}", describe_chain(.0))]
    Dns(#[from] dns_provider::Error),
    #[error(transparent)]
    Secret(#[from] control::Error),
    #[error("the ACME server requires external account binding: set --acme-eab with `swarm update`")]
    NoExternalAccount,
    #[error("the cluster no longer has its account at the issuer")]
    NoAccount,
    #[error("the ACME server lacks the profile {profile}: change or remove --acme-profile (offered: {})", if offered.is_empty() { "none".into() } else { sanitize(&offered.join(", ")) })]
    UnknownProfile { profile: String, offered: Vec<String> },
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
    /// Returns `true` if the server has answered with one of these types of problems (RFC 8555, section 6.7).
    pub fn is_any(&self, names: &[&str]) -> bool {
        let name = self.problem().and_then(|problem| problem.r#type.as_deref()?.strip_prefix(PROBLEM_PREFIX));
        name.is_some_and(|name| names.contains(&name))
    }

    /// Returns the words of the server, or else the whole message.
    pub fn reason(&self) -> String {
        self.problem().map_or_else(|| self.to_string(), describe)
    }

    fn problem(&self) -> Option<&Problem> {
        if let Self::Client(instant_acme::Error::Api(problem)) = self { Some(problem) } else { None }
    }

    pub fn to_failure(&self, directory: &str, previous_count: u32, now: Timestamp) -> OrderFailure {
        let backoff = backoff(previous_count);
        // No user can shorten such a pause, so that it gets little of the backoff.
        let asked = self.retry_after().map(|asked| asked.clamp(backoff.min(BACKOFF[2]), RATE_LIMIT_MAX));
        OrderFailure {
            message: self.to_string(),
            count: previous_count.saturating_add(1),
            retry_at: now.plus(asked.unwrap_or(backoff)),
            rate_limited_by: asked.map(|_| directory.to_owned()),
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        if let Self::RateLimited { retry_after, .. } = self {
            return Some(retry_after.unwrap_or(RATE_LIMIT_DEFAULT));
        }
        if let Self::Unavailable { retry_after, .. } = self { Some(*retry_after) } else { None }
    }
}

/// Returns the pause after a failure that follows this number of others.
pub(crate) fn backoff(previous_count: u32) -> Duration {
    let previous = usize::try_from(previous_count).unwrap_or(usize::MAX);
    if previous < ABANDONED.0 { BACKOFF[previous.min(BACKOFF.len() - 1)] } else { ABANDONED.1 }
}

fn describe_client_error(error: &instant_acme::Error) -> String {
    if let instant_acme::Error::Api(problem) = error {
        return format!("the ACME server has refused the request: {}", describe(problem));
    }
    format!("the request to the ACME server failed: {}", describe_chain(error))
}

pub(crate) fn describe_chain(error: &(dyn std::error::Error + 'static)) -> String {
    sanitize(&format::error_chain(error))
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
    use super::*;

    #[test]
    fn pause_grows_with_failures_unless_the_server_names_it() {
        let limited = |seconds: Option<u64>| Error::RateLimited {
            detail: String::new(),
            retry_after: seconds.map(Duration::from_secs),
        };
        let unavailable =
            |seconds| Error::Unavailable { detail: String::new(), retry_after: Duration::from_secs(seconds) };

        for (error, failure_count, expected) in [
            (Error::Timeout, 0, 5),
            (Error::Timeout, 2, 300),
            (Error::Timeout, 20, 3600),
            (Error::Timeout, u32::MAX, 6 * 3600),
            (limited(Some(7200)), 0, 7200),
            (limited(Some(0)), 0, 5),
            (limited(Some(u64::MAX)), 0, 7 * 24 * 3600),
            (limited(None), 0, 3600),
            (unavailable(600), 0, 600),
            (unavailable(1), 20, 300),
        ] {
            let failure = error.to_failure("", failure_count, Timestamp(0));

            assert_eq!(failure.retry_at, Timestamp::from_seconds(expected), "{error} {failure_count}");
        }
    }
}
