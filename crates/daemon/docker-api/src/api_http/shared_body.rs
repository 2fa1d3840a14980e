//! Request bodies that can be drained after their handler has dropped them.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};

/// The time for which a response waits for the rest of its request; a local upload of a few GB takes less.
const RESPONSE_DELAY_MAX: Duration = Duration::from_secs(if cfg!(test) { 0 } else { 10 });
/// The silence after which a body is no longer drained, which closes its connection.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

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
    ///
    /// A long upload is drained in the background, so that its client can read the response and stop.
    pub async fn drain(self) {
        let mut rest = Box::pin(drain(axum::body::Body::new(self)));
        if tokio::time::timeout(RESPONSE_DELAY_MAX, &mut rest).await.is_err() {
            // Ends with the connection.
            tokio::spawn(rest);
        }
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

/// Reads a body until it ends, fails or stalls.
pub(crate) async fn drain(mut body: axum::body::Body) {
    while let Ok(Some(Ok(_))) = tokio::time::timeout(DRAIN_IDLE_TIMEOUT, body.frame()).await {}
}

#[cfg(test)]
mod tests {
    use hyper::server::conn::http1;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn connection_stays_open_for_an_upload_that_outlasts_its_refusal() {
        let (mut client, server) = tokio::io::duplex(4096);
        let refuse = service_fn(async |request: http::Request<Incoming>| {
            SharedBody::new(request.into_body()).drain().await;
            http::Response::builder().status(500).body(String::new())
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(server), refuse));
        client.write_all(b"POST / HTTP/1.1\r\nContent-Length: 1048576\r\n\r\n").await.unwrap();
        let mut status = [0; 12];
        client.read_exact(&mut status).await.unwrap();

        let upload = client.write_all(&vec![0; 1 << 20]).await;

        assert_eq!(&status, b"HTTP/1.1 500");
        assert!(upload.is_ok(), "{upload:?}");
    }
}
