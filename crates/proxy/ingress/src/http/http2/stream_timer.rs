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
    timer: Option<Arc<Mutex<Timer>>>,
    limit: Duration,
}

impl StreamTimer {
    pub(super) fn start(limit: Duration) -> StreamTimer {
        StreamTimer { timer: (limit < UNLIMITED).then(|| Arc::new(Mutex::new(Timer::work(limit)))), limit }
    }

    pub(super) fn restart(&self) {
        if let Some(mut timer) = self.timer() {
            timer.set_work(self.limit);
        }
    }

    pub(super) fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        self.timer().map_or(Poll::Pending, |mut timer| timer.poll(context))
    }

    /// Runs a future. Returns `None` if the timer expires first.
    pub(super) async fn limit<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            output = future => Some(output),
            () = poll_fn(|context| self.poll(context)) => None,
        }
    }

    fn timer(&self) -> Option<MutexGuard<'_, Timer>> {
        self.timer.as_ref().map(|timer| timer.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
