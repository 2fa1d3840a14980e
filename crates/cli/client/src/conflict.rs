//! Retries of a read-modify-write that has lost against a concurrent one.

use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// Each conflict is the success of another write, so at least this many simultaneous commands succeed.
const ATTEMPTS_MAX: u64 = 30;
/// The growth of the longest pause with each attempt.
const BACKOFF_STEP_MS: u64 = 10;

/// Returns `true` if a write was refused because its object has changed since it was read. Docker's API has no status code
/// for this.
pub fn is_conflict(error: &impl Display) -> bool {
    error.to_string().ends_with("update out of sequence")
}

/// Repeats `attempt`, which reads an object and writes it back, after a [conflict](is_conflict). Its change must mean the same
/// on any version of the object, which that of a rollback does not.
pub async fn retry_on_conflict<T, E: Display>(
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> Result<T, E> {
    let mut count = 1;
    loop {
        match attempt().await {
            Err(error) if is_conflict(&error) && count < ATTEMPTS_MAX => {}
            result => return result,
        }
        let pause_ms = RandomState::new().hash_one(count) % (count * BACKOFF_STEP_MS);
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        count += 1;
    }
}
