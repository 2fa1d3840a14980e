//! Requests to the daemon, as streams of updates. None of them delays keys or drawing.

use std::time::Duration;

use client::{EngineClient, Error, ResponseStream, Route};
use engine_json::extension::WatchEvent;
use engine_json::{DryRunRequest, DryRunResult};
use futures_util::stream::{self, LocalBoxStream, StreamExt};
use tokio::time::{sleep, timeout};

use crate::state::Update;

pub(crate) type Updates<'e> = LocalBoxStream<'e, Update>;

pub(crate) const WATCH_PATH: &str = "/drover/watch";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RECONNECT_BACKOFF: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// A manager sends a message at least every 2 s.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// A release that reports no problems sends one every 15 s.
const EARLIER_SILENCE_MAX: Duration = Duration::from_secs(20);
/// The first message has all tasks.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

async fn within<T>(limit: Duration, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    timeout(limit, request)
        .await
        .unwrap_or_else(|_| Err(Error::Connection("the manager does not answer".into())))
}

/// Follows the cluster state, and reconnects after an error or silence.
pub(crate) fn watch(engine: &EngineClient, first: ResponseStream) -> Updates<'_> {
    let next = move |connection: Option<(ResponseStream, Duration)>| async move {
        let (mut events, limit) = match connection {
            Some(connection) => connection,
            None => {
                sleep(RECONNECT_BACKOFF).await;
                match within(REQUEST_TIMEOUT, engine.get_stream(Route::new(WATCH_PATH))).await {
                    Ok(events) => (events, SNAPSHOT_TIMEOUT),
                    Err(error) => return Some((refusal(engine, &error).await, None)),
                }
            }
        };
        let reason = match timeout(limit, events.next_json::<WatchEvent>()).await {
            Ok(Ok(Some(event))) => {
                let limit = match (event.is_snapshot, &event.problems) {
                    (_, Some(_)) => SILENCE_MAX,
                    (true, None) => EARLIER_SILENCE_MAX,
                    (false, None) => limit,
                };
                return Some((Update::Event(Box::new(event)), Some((events, limit))));
            }
            Ok(Ok(None) | Err(Error::Connection(_))) => "the connection was interrupted".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the manager does not answer".to_owned(),
        };
        Some((Update::Interrupted { reason, problems: None }, None))
    };
    stream::unfold(Some((first, SNAPSHOT_TIMEOUT)), next).boxed_local()
}

/// Returns the update for a failed connection. Without a quorum, users of TLS can still read the problems.
async fn refusal(engine: &EngineClient, error: &Error) -> Update {
    let problems = match error {
        Error::ErrorResponse { .. } => within(
            SILENCE_MAX,
            engine.get(Route::new("/drover/problems").with("risks", "true").with("advisory", "true")),
        )
        .await
        .ok(),
        _ => None,
    };
    Update::Interrupted { reason: error.to_string(), problems }
}

fn poll<'e, F: Future<Output = Update> + 'e>(request: impl Fn() -> F + 'e) -> Updates<'e> {
    let pauses = std::iter::once(Duration::ZERO).chain(std::iter::repeat(POLL_INTERVAL));
    stream::iter(pauses).then(sleep).then(move |()| request()).boxed_local()
}

/// Reads the resource usage. After a failure it is unknown.
pub(crate) fn usage(engine: &EngineClient) -> Updates<'_> {
    poll(move || async move {
        let response = within(REQUEST_TIMEOUT, engine.get_raw(Route::new("/drover/usage"))).await;
        Update::Usage(
            response.ok().and_then(|response| serde_json::from_slice(&response).ok()).unwrap_or_default(),
        )
    })
}

pub(crate) fn routes(engine: &EngineClient) -> Updates<'_> {
    poll(move || async move {
        Update::Routes(within(REQUEST_TIMEOUT, engine.get(Route::new("/drover/routes"))).await)
    })
}

/// Describes the effect that draining a node would have.
pub(crate) async fn drain_forecast(engine: &EngineClient, node: &str) -> String {
    let request = DryRunRequest {
        availability: [(node.to_owned(), "drain".to_owned())].into(),
        ..DryRunRequest::default()
    };
    let describe = |result: &DryRunResult| match result.warnings.is_empty() {
        true => {
            format!("Replicas of {} on other nodes: {}\n", result.name, result.nodes.values().sum::<u64>())
        }
        false => result.warnings.iter().map(|warning| format!("WARNING: {warning}\n")).collect(),
    };
    match within(REQUEST_TIMEOUT, engine.post::<Vec<DryRunResult>>(Route::new("/drover/forecast"), &request))
        .await
    {
        Ok(results) if results.is_empty() => "No service is affected.".to_owned(),
        Ok(results) => results.iter().map(describe).collect(),
        Err(error) => format!("WARNING: the effect on services is unknown: {error}"),
    }
}
