//! Sends a response to an HTTP/2 client, within its flow-control window.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use crate::coarse_timer::Timer;
use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::Response;
use http::response::Parts;
use hyper::body::{Body, Frame};

use super::fields::remove_hop_by_hop;

/// The number of frames after which a response yields to others.
const FRAMES_PER_POLL: usize = 16;

/// The stream of a request before its response. The future that it runs sends interim responses on it.
pub(super) struct Responder(Mutex<SendResponse<Bytes>>);

impl Responder {
    pub(super) fn new(stream: SendResponse<Bytes>) -> Responder {
        Responder(Mutex::new(stream))
    }

    fn stream(&self) -> MutexGuard<'_, SendResponse<Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn send_interim(&self, mut response: Response<()>) {
        remove_hop_by_hop(response.headers_mut());
        // An error of the stream shows up in the final response.
        let _ = self.stream().send_informational(response);
    }

    /// Runs a future. Returns `None` if the client resets the stream first.
    pub(super) fn unless_reset<F: Future>(
        &self,
        mut future: Pin<&mut F>,
    ) -> impl Future<Output = Option<F::Output>> {
        // In this order, a request that is reset at once never reaches a backend.
        poll_fn(move |context| {
            let is_reset = self.stream().poll_reset(context).is_ready();
            if is_reset { Poll::Ready(None) } else { future.as_mut().poll(context).map(Some) }
        })
    }

    pub(super) fn reset(&mut self, reason: Reason) {
        self.stream().send_reset(reason);
    }

    /// Sends the head at once, and returns the future that sends the body. The stream is reset if the body fails, or
    /// if the client takes no frame for `stall_limit`.
    pub(super) fn send<B>(
        &mut self,
        mut parts: Parts,
        body: &mut B,
        stall_limit: Option<Duration>,
    ) -> impl Future<Output = ()>
    where
        B: Body<Data = Bytes, Error = Reason> + Unpin,
    {
        remove_hop_by_hop(&mut parts.headers);
        let is_empty = body.is_end_stream();
        let sent = self.stream().send_response(Response::from_parts(parts, ()), is_empty);
        let stream = sent.inspect_err(|_| self.reset(Reason::INTERNAL_ERROR)).ok().filter(|_| !is_empty);
        let mut writer = stream.map(|stream| BodyWriter { stream, data: None, stall_limit, stall: None });
        poll_fn(move |context| {
            let Some(writer) = &mut writer else { return Poll::Ready(()) };
            match writer.poll(body, context) {
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(reason)) => writer.stream.send_reset(reason),
                Poll::Pending => return writer.stream.poll_reset(context).map(drop),
            }
            Poll::Ready(())
        })
    }
}

struct BodyWriter {
    stream: SendStream<Bytes>,
    /// Data that waits for the client's flow-control window.
    data: Option<Bytes>,
    stall_limit: Option<Duration>,
    stall: Option<Timer>,
}

impl BodyWriter {
    fn poll<B>(&mut self, body: &mut B, context: &mut Context<'_>) -> Poll<Result<(), Reason>>
    where
        B: Body<Data = Bytes, Error = Reason> + Unpin,
    {
        let failed = |_| Reason::INTERNAL_ERROR;
        for _ in 0..FRAMES_PER_POLL {
            if self.data.is_none() {
                self.data = match ready!(Pin::new(&mut *body).poll_frame(context)?).map(Frame::into_data) {
                    Some(Ok(data)) => Some(data),
                    Some(Err(frame)) => {
                        let trailers = frame.into_trailers().unwrap_or_default();
                        self.stream.reserve_capacity(0);
                        return Poll::Ready(self.stream.send_trailers(trailers).map_err(failed));
                    }
                    None => return Poll::Ready(self.stream.send_data(Bytes::new(), true).map_err(failed)),
                };
            }
            if self.data.as_ref().is_some_and(|data| !data.is_empty()) {
                ready!(self.poll_window(context))?;
            }
            let is_last = body.is_end_stream();
            self.stream.send_data(self.data.take().unwrap_or_default(), is_last).map_err(failed)?;
            if is_last {
                return Poll::Ready(Ok(()));
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }

    fn poll_window(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Reason>> {
        // One byte is enough to go on; more would be missing in the connection's window for others.
        self.stream.reserve_capacity(1);
        while self.stream.capacity() == 0 {
            match (self.stream.poll_capacity(context), self.stall_limit) {
                (Poll::Ready(Some(Ok(_))), _) => {}
                (Poll::Ready(_), _) => return Poll::Ready(Err(Reason::CANCEL)),
                (Poll::Pending, None) => return Poll::Pending,
                (Poll::Pending, Some(limit)) => {
                    let timer = self.stall.get_or_insert_with(|| Timer::work(limit));
                    return timer.poll(context).map(|()| Err(Reason::CANCEL));
                }
            }
        }
        self.stall = None;
        Poll::Ready(Ok(()))
    }
}
