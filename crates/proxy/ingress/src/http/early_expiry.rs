//! Closes idle HTTP/1 connections to replicas with a limit of one request.
//!
//! Such a server may handle one connection at a time, so that an idle one blocks all other threads and nodes. Closing
//! after each request would exhaust the local ports at a few hundred requests per second.

use std::time::Duration;

use load_balancer::PoolMember;
use tokio::task::JoinHandle;

const IDLE_TIME_MAX: Duration = Duration::from_millis(10);

/// The timer of the idle connections to one backend.
#[derive(Default)]
pub(super) struct EarlyExpiry(Option<JoinHandle<()>>);

impl EarlyExpiry {
    /// Called when a connection becomes idle. Does nothing for other replicas.
    pub(super) fn restart(&mut self, member: &PoolMember, close: impl FnOnce() + Send + 'static) {
        if !member.is_serial() {
            return;
        }
        let expiry = tokio::spawn(async {
            tokio::time::sleep(IDLE_TIME_MAX).await;
            close();
        });
        if let Some(previous) = self.0.replace(expiry) {
            previous.abort();
        }
    }
}
