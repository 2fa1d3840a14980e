//! The time limit for an HTTP/2 client that does not read its response.
//!
//! hyper does not poll a body while the client's flow-control window is full, so that another task has to end it.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use coarse_timer::Timer;
use hyper::body::{Body, Frame, SizeHint};
use tokio::task::JoinHandle;

use super::response_body::ResponseBody;
use crate::timeouts::UNLIMITED;

/// A body that is dropped if the client does not take a frame in time. The stream is reset when the client reads on.
pub(super) struct WatchedBody {
    state: Arc<Mutex<State>>,
    limit: Duration,
    watchdog: JoinHandle<()>,
}

struct State {
    body: Option<ResponseBody>,
    timer: Timer,
}

impl WatchedBody {
    pub(super) fn new(body: ResponseBody, limit: Duration) -> WatchedBody {
        let state = Arc::new(Mutex::new(State { body: Some(body), timer: Timer::work(limit) }));
        let watched = state.clone();
        let watchdog = tokio::spawn(async move {
            poll_fn(|context| lock(&watched).timer.poll(context)).await;
            lock(&watched).body = None;
        });
        WatchedBody { state, limit, watchdog }
    }
}

impl Body for WatchedBody {
    type Data = Bytes;
    type Error = <ResponseBody as Body>::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let mut state = lock(&self.state);
        let body = state.body.as_mut().ok_or_else(|| h2::Error::from(h2::Reason::CANCEL))?;
        let polled = Pin::new(body).poll_frame(context);
        state.timer.set_work(if polled.is_ready() { self.limit } else { UNLIMITED });
        polled
    }

    fn is_end_stream(&self) -> bool {
        lock(&self.state).body.as_ref().is_some_and(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        lock(&self.state).body.as_ref().map(Body::size_hint).unwrap_or_default()
    }
}

impl Drop for WatchedBody {
    fn drop(&mut self) {
        self.watchdog.abort();
        // The permit is free before the client can send its next request.
        lock(&self.state).body = None;
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
