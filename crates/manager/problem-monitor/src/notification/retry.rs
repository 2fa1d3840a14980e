//! Backoff after failed deliveries, and the problem that reports them. Pure.

use std::time::Duration;

use problem::{Detected, Kind, Object, Remedy, Severity};
use timing::Backoff;
use tokio::time::Instant;

use crate::notification::DeliveryError;

/// The failures in a row that are a problem.
const FAILURES_MIN: u32 = 3;
const BACKOFF: Backoff = Backoff { min: Duration::from_secs(1), max: Duration::from_secs(60) };
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

/// The failures of a receiver, or of one notification, since its last success. A cluster has one sender, which needs no jitter.
pub(crate) struct Retry {
    pub due_at: Instant,
    failures: u32,
    error: DeliveryError,
}

impl Retry {
    pub fn after(previous: Option<Self>, error: DeliveryError, now: Instant) -> Self {
        let earlier = previous.map_or(0, |previous| previous.failures);
        let requested = match &error {
            DeliveryError::Refused { retry_after, .. } => {
                retry_after.unwrap_or_default().min(RETRY_AFTER_MAX)
            }
            DeliveryError::Request(_) | DeliveryError::Unreachable(_) => Duration::ZERO,
        };
        let backoff = BACKOFF.after(earlier.saturating_add(1));
        Self { due_at: now + backoff.max(requested), failures: earlier + 1, error }
    }

    /// Returns `true` if any other request would fail too, or the receiver has asked for a pause.
    pub fn pauses_all(&self) -> bool {
        self.error.is_about_receiver()
            || matches!(self.error, DeliveryError::Refused { retry_after: Some(_), .. })
    }

    pub fn problem(&self) -> Option<Detected> {
        let cause = format!("notifications do not reach the webhook: {}", self.error);
        let remedy = Remedy::advice(
            "repair the receiver, or correct `--webhook-url` or `--webhook-format` with `swarm update`",
        );
        (self.failures >= FAILURES_MIN)
            .then(|| Detected::new(Kind::WebhookFailing, Severity::Warning, Object::cluster(), cause, remedy))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_and_follow_the_receiver_within_limits() {
        let (now, mut previous) = (Instant::now(), None);
        for (requested, pause, is_problem) in [
            (0, 1, false),
            (9, 9, false),
            (0, 4, true),
            (u64::MAX, 600, true),
            (0, 16, true),
            (0, 32, true),
            (0, 60, true),
        ] {
            let status = reqwest::StatusCode::TOO_MANY_REQUESTS;
            let error = DeliveryError::Refused { status, retry_after: Some(Duration::from_secs(requested)) };

            let retry = Retry::after(previous, error, now);

            assert_eq!(((retry.due_at - now).as_secs(), retry.problem().is_some()), (pause, is_problem));
            previous = Some(retry);
        }
    }
}
