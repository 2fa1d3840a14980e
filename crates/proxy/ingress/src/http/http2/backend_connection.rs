//! An HTTP/2 connection to a backend, and its streams.
//!
//! This uses h2 directly. hyper's client queues requests beyond the backend's limit of streams without telling, and
//! does not return the bodies of requests that the backend has refused.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use crate::coarse_timer::Tick;
use bytes::Bytes;
use h2::client::SendRequest;
use h2::{Reason, RecvStream, SendStream};
use http::Response;
use http::request::Parts;
use http::uri::Authority;
use hyper::body::{Body, Frame};
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::fields::http2_request;
use super::request_body::{RequestBody, poll_frame};
use super::sender::{AttemptHandler, SendError};

/// The limit of concurrent requests on one connection, if the backend allows as many.
const STREAMS_MAX: usize = 1024;
/// The flow-control window for data from a backend, per request.
const WINDOW_BYTES: u32 = 256 * 1024;
/// The window of the connection has room for all streams, so that clients that do not read never block others.
const CONNECTION_WINDOW_BYTES: u32 = WINDOW_BYTES * STREAMS_MAX as u32;
/// The time after which a connection ends if the backend's node acknowledges nothing (`TCP_USER_TIMEOUT`). Until
/// then new requests are sent on it.
const UNACKNOWLEDGED_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection that carries concurrent requests.
pub(super) struct Http2Connection {
    sender: SendRequest<Bytes>,
    /// Each open stream holds a clone.
    streams: Arc<()>,
    used_at: Tick,
}

/// The right to open one stream within the backend's limit.
pub(super) struct StreamPermit {
    sender: SendRequest<Bytes>,
    stream: Arc<()>,
}

impl Http2Connection {
    /// Performs the handshake, and waits for the backend's SETTINGS with its limit of streams. Returns `None` if the
    /// connection ends before.
    pub(super) async fn handshake(stream: TcpStream) -> Option<(Http2Connection, StreamPermit)> {
        SockRef::from(&stream).set_tcp_user_timeout(Some(UNACKNOWLEDGED_TIMEOUT)).ok()?;
        let (sender, mut connection) = h2::client::Builder::new()
            .initial_max_send_streams(0)
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_header_list_size(http1::RESPONSE_HEAD_BYTES_MAX as u32)
            .enable_push(false)
            .handshake(stream)
            .await
            .ok()?;
        let (settings_sender, settings) = oneshot::channel();
        let mut settings_sender = Some(settings_sender);
        // The task ends with the connection, or when the senders and all streams are dropped.
        tokio::spawn(poll_fn(move |context| {
            let polled = Pin::new(&mut connection).poll(context);
            if let Some(sender) = settings_sender.take_if(|_| connection.max_concurrent_send_streams() > 0) {
                let _ = sender.send(());
            }
            polled
        }));
        settings.await.ok()?;
        let permit = StreamPermit { sender: sender.clone(), stream: Arc::default() };
        Some((
            Http2Connection { sender, streams: permit.stream.clone(), used_at: crate::coarse_timer::now() },
            permit,
        ))
    }

    /// Returns `false` if the connection has ended, or the backend has sent GOAWAY.
    pub(super) fn is_open(&mut self) -> bool {
        matches!(self.sender.poll_ready(&mut Context::from_waker(Waker::noop())), Poll::Ready(Ok(())))
    }

    /// Returns `true` if the connection has no streams, and none was opened for this long.
    pub(super) fn is_idle(&self, duration: Duration) -> bool {
        self.open_streams() == 0 && self.used_at.elapsed() >= duration
    }

    /// Returns a permit, unless the connection is at its limit of streams or no longer open.
    pub(super) fn reserve(&mut self) -> Option<StreamPermit> {
        if self.open_streams() >= self.sender.current_max_send_streams().min(STREAMS_MAX) || !self.is_open() {
            return None;
        }
        self.used_at = crate::coarse_timer::now();
        Some(StreamPermit { sender: self.sender.clone(), stream: self.streams.clone() })
    }

    fn open_streams(&self) -> usize {
        Arc::strong_count(&self.streams) - 1
    }
}

impl StreamPermit {
    /// Sends a request, and waits for the head of its response. The body stays with the caller if that fails.
    pub(super) async fn send(
        self,
        parts: &Parts,
        host: &Authority,
        body: &mut Option<Box<RequestBody>>,
        handler: &mut AttemptHandler<'_, '_>,
    ) -> Result<Response<Download>, SendError> {
        let StreamPermit { mut sender, stream } = self;
        let sent = sender.send_request(http2_request(parts, host), body.is_none());
        let (mut response, send_stream) = sent.map_err(|_| SendError::Refused)?;
        let is_first = response.stream_id().as_u32() == 1;
        let mut upload = body.is_some().then_some(Upload { send_stream, data: None });
        let response = poll_fn(|context| {
            if let Some(body) = body {
                upload.take_if(|upload| upload.poll(body, context).is_ready());
            }
            loop {
                match response.poll_informational(context) {
                    Poll::Ready(Some(Ok(interim))) => handler.forward_interim(interim),
                    Poll::Ready(Some(Err(_)) | None) => break,
                    Poll::Pending => return handler.poll_lost(body.as_deref(), context).map(Err),
                }
            }
            Pin::new(&mut response).poll(context).map_err(|error| send_error(&error, is_first))
        });
        let response = response.await?;
        // A task of its own, as the download is not polled while the client does not read.
        let upload = upload.zip(body.take()).map(|(mut upload, mut body)| {
            body.discard_retry_buffer();
            // In a bidirectional stream, the client may have nothing to send.
            body.limit_pauses(None);
            let stream = stream.clone();
            tokio::spawn(async move {
                poll_fn(|context| upload.poll(&mut body, context)).await;
                drop(stream);
            })
        });
        Ok(response.map(|receive_stream| Download { receive_stream, upload, _stream: stream }))
    }
}

/// Classifies the error of a stream (RFC 9113 §8.7). h2 reports a GOAWAY only to streams above its last stream id.
fn send_error(error: &h2::Error, is_first_stream: bool) -> SendError {
    match error.reason().filter(|_| error.is_remote()) {
        Some(_) if error.is_go_away() && !is_first_stream => SendError::Unprocessed,
        Some(_) if error.is_go_away() => SendError::Refused,
        Some(Reason::REFUSED_STREAM) => SendError::Refused,
        Some(reason) => SendError::Reset(reason),
        None if error.is_reset() && !error.is_library() => SendError::Cancelled,
        None => SendError::Closed,
    }
}

/// The sending half of a stream.
struct Upload {
    send_stream: SendStream<Bytes>,
    /// Data that waits for the backend's flow-control window.
    data: Option<Bytes>,
}

impl Upload {
    /// Sends as much as possible; ready at the end of the body or of the stream.
    fn poll(&mut self, body: &mut RequestBody, context: &mut Context<'_>) -> Poll<()> {
        // Errors of the stream are reported by its receiving half.
        while self.send_stream.poll_reset(context).is_pending() {
            if self.data.as_ref().is_some_and(|data| !data.is_empty()) && self.send_stream.capacity() == 0 {
                let Some(Ok(_)) = ready!(self.send_stream.poll_capacity(context)) else { break };
                continue;
            }
            if let Some(data) = self.data.take() {
                let is_last = body.is_end_stream();
                if self.send_stream.send_data(data, is_last).is_err() || is_last {
                    break;
                }
            }
            match ready!(Pin::new(&mut *body).poll_frame(context)).map(|frame| frame.map(Frame::into_data)) {
                Some(Ok(Ok(data))) => {
                    // One byte is enough to go on; more would be missing in the connection's window for others.
                    self.send_stream.reserve_capacity(1);
                    self.data = Some(data);
                    continue;
                }
                Some(Ok(Err(frame))) => {
                    drop(self.send_stream.send_trailers(frame.into_trailers().unwrap_or_default()));
                }
                Some(Err(_)) => self.send_stream.send_reset(Reason::CANCEL),
                None => drop(self.send_stream.send_data(Bytes::new(), true)),
            }
            break;
        }
        Poll::Ready(())
    }
}

/// The receiving half of a stream. Dropping it before its end cancels the request.
pub(super) struct Download {
    receive_stream: RecvStream,
    upload: Option<JoinHandle<()>>,
    _stream: Arc<()>,
}

impl Body for Download {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        poll_frame(&mut self.receive_stream, context)
    }

    fn is_end_stream(&self) -> bool {
        self.receive_stream.is_end_stream()
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        // An upload may go on after a complete response.
        if let Some(upload) = self.upload.take().filter(|_| !self.is_end_stream()) {
            upload.abort();
        }
    }
}
