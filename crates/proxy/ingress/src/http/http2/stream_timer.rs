//! The stream idle timeout of an HTTP/2 request.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use crate::timeouts::UNLIMITED;
use crate::timer::Timer;

/// A timer that both directions of a request restart. Without a limit it costs nothing.
#[derive(Clone)]
pub(super) struct StreamTimer {
    state: Option<Arc<Mutex<State>>>,
    limit: Duration,
}

struct State {
    timer: Timer,
    waits_for_upload: bool,
}

impl StreamTimer {
    pub(super) fn start(limit: Duration) -> StreamTimer {
        let start = || Arc::new(Mutex::new(State { timer: Timer::work(limit), waits_for_upload: false }));
        StreamTimer { state: (limit < UNLIMITED).then(start), limit }
    }

    pub(super) fn restart(&self) {
        if let Some(mut state) = self.state() {
            state.timer.set_work(self.limit);
        }
    }

    pub(super) fn set_waits_for_upload(&self, waits_for_upload: bool) {
        if let Some(mut state) = self.state() {
            state.waits_for_upload = waits_for_upload;
        }
    }

    /// Returns `true` if the client is the cause of an expiry, and not the backend.
    pub(super) fn waits_for_upload(&self) -> bool {
        self.state().is_some_and(|state| state.waits_for_upload)
    }

    pub(super) fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        self.state().map_or(Poll::Pending, |mut state| state.timer.poll(context))
    }

    /// Runs a future. Returns `None` if the timer expires first.
    pub(super) async fn limit<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            output = future => Some(output),
            () = poll_fn(|context| self.poll(context)) => None,
        }
    }

    fn state(&self) -> Option<MutexGuard<'_, State>> {
        self.state.as_ref().map(|state| state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
