//! The body of a backend's response to an HTTP/2 client.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use h2::Reason;
use hyper::body::{Body, Frame};
use load_balancer::BackendGuard;
use router::Gzip;

use super::backend_body::{BackendBody, BodyError};
use super::stream_timer::StreamTimer;

/// The body of a backend's response. The request counts for the backend until the body is dropped.
pub(super) struct ResponseBody {
    pub(super) body: BackendBody,
    pub(super) encoding: Encoding,
    pub(super) timer: StreamTimer,
    pub(super) backend: BackendGuard,
    pub(super) ejection_time: Duration,
}

pub(super) enum Encoding {
    Identity,
    Gzip(Box<Gzip>),
    /// The compressed body has ended.
    Finished,
}

impl ResponseBody {
    fn poll_encoded(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let gzip = match &mut self.encoding {
            Encoding::Identity => return Pin::new(&mut self.body).poll_frame(context),
            Encoding::Gzip(gzip) => gzip,
            Encoding::Finished => return Poll::Ready(None),
        };
        // Trailers end the data, and are dropped.
        let data =
            ready!(Pin::new(&mut self.body).poll_frame(context)?).and_then(|frame| frame.into_data().ok());
        let compressed = match data {
            Some(data) if !self.body.is_end_stream() => gzip.compress(&data),
            last => {
                let compressed = gzip.finish(&last.unwrap_or_default());
                self.encoding = Encoding::Finished;
                compressed
            }
        };
        Poll::Ready(Some(Ok(Frame::data(compressed.into()))))
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    /// The code with which the client's stream is reset.
    type Error = Reason;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let polled = self.poll_encoded(context);
        if matches!(&polled, Poll::Ready(Some(Err(error))) if error.is_broken_connection()) {
            self.backend.record_failure(self.ejection_time);
        }
        if polled.is_ready() {
            self.timer.restart();
            return polled.map_err(|error| error.reason());
        }
        ready!(self.timer.poll(context));
        if !self.timer.waits_for_upload() {
            self.backend.count_failure();
        }
        Poll::Ready(Some(Err(Reason::CANCEL)))
    }

    fn is_end_stream(&self) -> bool {
        match self.encoding {
            Encoding::Identity => self.body.is_end_stream(),
            Encoding::Gzip(_) => false,
            Encoding::Finished => true,
        }
    }
}
