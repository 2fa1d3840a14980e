//! The requests of a command that waits.

use std::time::{Duration, Instant};

use client::{Context, Error, Route, percent_encode_path};
use engine_json::{Explanation, Filters, Service, ServiceProgress, Task};
use http::StatusCode;

use crate::service::fetch;

/// The time for which a request is repeated. It covers an election, and a restart of the daemon.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Repeats a read while the managers are unavailable, since the awaited operation continues without the client.
pub(crate) async fn retry<T, F: Future<Output = Result<T, Error>>>(read: impl Fn() -> F) -> Result<T, Error> {
    let started = Instant::now();
    loop {
        match read().await {
            Err(error) if is_transient(&error) && started.elapsed() < OUTAGE_TIMEOUT => {
                tokio::time::sleep(RETRY_INTERVAL).await
            }
            result => return result,
        }
    }
}

fn is_transient(error: &Error) -> bool {
    match error {
        Error::Unreachable { .. } | Error::Connection(_) => true,
        Error::ErrorResponse { status, .. } => status.is_server_error(),
        Error::InvalidResponse(_) | Error::Request(_) | Error::Operation(_) | Error::Stream(_) => false,
    }
}

/// Returns `true` if the daemon lacks the object or the route. Only administrators get 404 for a missing route.
pub(crate) fn is_refused(error: &Error) -> bool {
    matches!(error, Error::ErrorResponse { status: StatusCode::NOT_FOUND | StatusCode::FORBIDDEN, .. })
}

/// Returns the error of a daemon that has no routes for progress, as one of format 6. Others answer for any stack.
pub(crate) async fn missing_progress(context: &Context) -> Option<Error> {
    let route = Route::new("/drover/stacks/-/progress");
    context.engine.get::<Vec<ServiceProgress>>(route).await.err().filter(is_refused)
}

pub(crate) async fn service(context: &Context, name: &str) -> Result<Service, Error> {
    retry(|| fetch(context, name)).await
}

pub(super) async fn explanation(context: &Context, name: &str) -> Result<Explanation, Error> {
    retry(|| context.engine.get(Route::new(format!("/drover/services/{}/why", percent_encode_path(name)))))
        .await
}

pub(crate) fn service_filter(service: &Service) -> Filters {
    let mut filters = Filters::default();
    filters.add("service", &service.id);
    filters
}

/// Returns the matching tasks of all versions.
pub(crate) async fn tasks(context: &Context, filters: Filters) -> Result<Vec<Task>, Error> {
    retry(|| context.engine.get(Route::new("/tasks").with_filters(&filters))).await
}

/// Returns the matching tasks that have the latest version of their service.
pub(crate) async fn current_tasks(context: &Context, mut filters: Filters) -> Result<Vec<Task>, Error> {
    filters.add("_up-to-date", "true");
    tasks(context, filters).await
}
