//! Request bodies that can be drained after their handler has dropped them.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};

/// Timeout for draining a body that is no longer needed; a local upload of a few GB takes less.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// A request body that is shared with its handler.
#[derive(Clone)]
pub struct SharedBody(Arc<Mutex<BodyState>>);

struct BodyState {
    body: Incoming,
    /// The result of [`SharedBody::wait_for_data`].
    first: Option<Option<Result<Frame<Bytes>, hyper::Error>>>,
}

impl SharedBody {
    pub fn new(body: Incoming) -> Self {
        Self(Arc::new(Mutex::new(BodyState { body, first: None })))
    }

    /// Waits for the first data. Clients such as curl send a large body only after `100 Continue`, which the server sends
    /// when it reads the body, and no longer after the head of the response.
    pub async fn wait_for_data(&self) {
        let mut this = self.clone();
        let first = std::future::poll_fn(|context| Pin::new(&mut this).poll_frame(context)).await;
        self.with_state(|state| state.first = Some(first));
    }

    /// Returns `true` if the handler has dropped the body.
    pub fn is_unused(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    /// Drains the body. A client that is still writing when the connection is closed reports a broken pipe, and never
    /// reads the response.
    pub async fn drain(mut self) {
        let rest = async {
            while let Some(Ok(_)) =
                std::future::poll_fn(|context| Pin::new(&mut self).poll_frame(context)).await
            {}
        };
        // After the timeout, the connection is closed.
        drop(tokio::time::timeout(DRAIN_TIMEOUT, rest).await);
    }

    fn with_state<T>(&self, operation: impl FnOnce(&mut BodyState) -> T) -> T {
        operation(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Body for SharedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        self.with_state(|state| match state.first.take() {
            Some(first) => Poll::Ready(first),
            None => Pin::new(&mut state.body).poll_frame(context),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.with_state(|state| state.first.is_none() && state.body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.with_state(|state| match state.first {
            Some(_) => SizeHint::default(),
            None => state.body.size_hint(),
        })
    }
}
