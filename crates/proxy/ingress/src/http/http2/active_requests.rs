//! A counter of active requests on one HTTP/2 connection.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use coarse_timer::Timer;
use tokio::sync::Notify;

use crate::timeouts::UNLIMITED;

/// The number of active requests on a connection.
#[derive(Default)]
pub(super) struct ActiveRequests(Arc<Counter>);

#[derive(Default)]
struct Counter {
    count: AtomicUsize,
    changed: Notify,
}

/// A guard that counts as an active request until it is dropped.
pub(super) struct ActiveRequestGuard(Arc<Counter>);

impl ActiveRequests {
    pub(super) fn begin(&self) -> ActiveRequestGuard {
        if self.0.count.fetch_add(1, Ordering::Relaxed) == 0 {
            self.0.changed.notify_one();
        }
        ActiveRequestGuard(self.0.clone())
    }

    /// Waits until there was no request for the current `delay`, or until the idle connection is evicted.
    pub(super) async fn idle(&self, timer: &mut Timer, delay: impl Fn() -> Duration) {
        loop {
            if self.0.count.load(Ordering::Relaxed) > 0 {
                timer.set_work(UNLIMITED);
            } else {
                timer.set_idle(delay());
            }
            tokio::select! {
                biased;
                () = self.0.changed.notified() => {}
                () = poll_fn(|context| timer.poll(context)) => return,
            }
        }
    }
}

impl Drop for ActiveRequestGuard {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.0.changed.notify_one();
        }
    }
}
