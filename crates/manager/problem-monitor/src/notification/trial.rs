//! A notification on demand, which shows whether the webhook works.

use std::time::Duration;

use super::{DeliveryError, Webhook};
use crate::ProblemState;

/// The time in which the notifier of a new manager starts.
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a trial from this manager, without retries.
pub async fn send_trial(state: &ProblemState, webhook: &Webhook, now: i64) -> Result<(), DeliveryError> {
    let mut transports = state.transport.subscribe();
    let started = async { Option::clone(&*transports.wait_for(Option::is_some).await.ok()?) };
    let transport = tokio::time::timeout(START_TIMEOUT, started).await.ok().flatten();
    let transport = transport.ok_or_else(|| DeliveryError::Request("this manager is starting".to_owned()))?;
    transport.post(&webhook.url, webhook.trial(now)).await
}
