//! File operations outside of the threads that serve connections.

/// Runs a blocking operation to its end, even if the returned future is dropped.
pub(crate) async fn run_blocking<T: Send + 'static>(operation: impl FnOnce() -> T + Send + 'static) -> T {
    match blocking_task::spawn_blocking(operation).await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down, and does not poll this future again.
            Err(_canceled) => std::future::pending().await,
        },
    }
}
