//! Decides whether a failed request is repeated within its order or revocation.

use std::time::Duration;

use crate::error::Error;
use crate::transport::Transport;

/// A longer pause ends the attempt, so that other hosts get their turn.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The pauses after transient errors.
const PAUSES_SECONDS: [u64; 5] = [1, 2, 4, 8, 16];
/// The library gives up after three rejected nonces in a row. This is how often a step may then be repeated.
const NONCE_RETRIES_MAX: u32 = 20;

/// The errors of one attempt.
#[derive(Default)]
pub(crate) struct Retries {
    nonces: u32,
    transient: usize,
}

impl Retries {
    /// Returns `true` if only the nonce was wrong, so that the request is repeated at once.
    pub fn is_bad_nonce(&mut self, error: &Error) -> bool {
        let is_repeated = error.is_any(&["badNonce"]) && self.nonces < NONCE_RETRIES_MAX;
        self.nonces += u32::from(is_repeated);
        is_repeated
    }

    /// Returns the pause after which the request is repeated, if it is.
    pub fn pause(&mut self, error: &Error, transport: &Transport) -> Option<Duration> {
        let asked = transport.retry_after();
        if !transport.is_transient(error) || error.is_any(&["rateLimited"]) && asked.is_none() {
            return None;
        }
        let backoff = Duration::from_secs(*PAUSES_SECONDS.get(self.transient)?);
        self.transient += 1;
        Some(backoff.max(asked.unwrap_or_default())).filter(|pause| *pause <= PAUSE_MAX)
    }
}
