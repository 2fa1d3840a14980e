//! Runs the computations of dry runs outside of the runtime's threads, a few at a time.

use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::ApiError;

const FORECAST_TIME_MAX: Duration = Duration::from_secs(60);

/// The permits are static, since they protect the memory of the process.
static FORECASTS: Semaphore = Semaphore::const_new(1);
/// Separate, so that no deployment waits for a forecast.
static VALIDATIONS: Semaphore = Semaphore::const_new(4);

/// Runs a validation. The token is cancelled once the client has disconnected.
pub(super) async fn validate<T: Send + 'static>(
    work: impl FnOnce(CancellationToken) -> T + Send + 'static,
) -> Result<T, ApiError> {
    run(&VALIDATIONS, work).await
}

/// Runs a forecast. Its argument returns `true` once the client has disconnected, or the time is up.
pub(super) async fn forecast<T: Send + 'static>(
    work: impl FnOnce(&dyn Fn() -> bool) -> T + Send + 'static,
) -> Result<T, ApiError> {
    run(&FORECASTS, move |token| {
        let start = Instant::now();
        work(&move || token.is_cancelled() || start.elapsed() > FORECAST_TIME_MAX)
    })
    .await
}

async fn run<T: Send + 'static>(
    permits: &'static Semaphore,
    work: impl FnOnce(CancellationToken) -> T + Send + 'static,
) -> Result<T, ApiError> {
    let permit = permits.acquire().await.expect("the semaphore is never closed");
    let token = CancellationToken::new();
    let _cancel_on_drop = token.clone().drop_guard();
    let task = blocking_task::spawn_blocking(move || {
        let _permit = permit;
        work(token)
    });
    task.await.map_err(|error| ApiError::internal(format!("the dry run has failed: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn dropped_request_is_cancelled_and_keeps_its_permit_until_it_ends() {
        static PERMITS: Semaphore = Semaphore::const_new(1);
        let (start, started) = tokio::sync::oneshot::channel();
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let request = tokio::spawn(run(&PERMITS, move |token| {
            start.send(token).unwrap();
            ended.recv().unwrap();
        }));
        let token: CancellationToken = started.await.unwrap();
        assert!(!token.is_cancelled());

        request.abort();
        token.cancelled().await;

        assert_eq!(PERMITS.available_permits(), 0);
        end.send(()).unwrap();
        assert!(run(&PERMITS, |_| ()).await.is_ok());
    }
}
