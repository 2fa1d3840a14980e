//! The stream idle timeout and the response timeout of an HTTP/2 request.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use crate::coarse_timer::Timer;
use futures_util::FutureExt;

use crate::http::Timeouts;
use crate::timeouts::UNLIMITED;

/// A timer that both directions of a request restart. Without a limit it costs nothing.
#[derive(Clone)]
pub(super) struct StreamTimer {
    state: Option<Arc<Mutex<State>>>,
}

struct State {
    timer: Timer,
    idle_limit: Duration,
    /// The limit while the request does not wait for its upload. It may be shorter until the response begins.
    backend_limit: Duration,
    waits_for_upload: bool,
}

impl State {
    fn restart(&mut self) {
        self.timer.set_work(if self.waits_for_upload { self.idle_limit } else { self.backend_limit });
    }
}

impl StreamTimer {
    pub(super) fn start(timeouts: Timeouts) -> StreamTimer {
        let (idle_limit, backend_limit) = (timeouts.stall, timeouts.response.min(timeouts.stall));
        let state = || State {
            timer: Timer::work(backend_limit),
            idle_limit,
            backend_limit,
            waits_for_upload: false,
        };
        StreamTimer { state: (backend_limit < UNLIMITED).then(|| Arc::new(Mutex::new(state()))) }
    }

    pub(super) fn restart(&self) {
        if let Some(mut state) = self.state() {
            state.restart();
        }
    }

    pub(super) fn begin_response(&self) {
        if let Some(mut state) = self.state() {
            state.backend_limit = state.idle_limit;
            state.restart();
        }
    }

    pub(super) fn set_waits_for_upload(&self, waits_for_upload: bool) {
        if let Some(mut state) = self.state().filter(|state| state.waits_for_upload != waits_for_upload) {
            state.waits_for_upload = waits_for_upload;
            state.restart();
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
    pub(super) fn limit<T>(
        &self,
        mut future: impl Future<Output = T> + Unpin,
    ) -> impl Future<Output = Option<T>> {
        poll_fn(move |context| match future.poll_unpin(context) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => self.poll(context).map(|()| None),
        })
    }

    fn state(&self) -> Option<MutexGuard<'_, State>> {
        self.state.as_ref().map(|state| state.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
