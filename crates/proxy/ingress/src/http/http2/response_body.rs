//! The body of a backend's response to an HTTP/2 client.

use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Either;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use load_balancer::BackendGuard;
use router::Gzip;

use super::active_requests::ActiveRequestGuard;
use super::backend_connection::Download;
use super::stream_timer::StreamTimer;
use crate::http::observation::Observation;
use crate::port::Port;
use crate::worker_state::ActiveGuard;

/// The body that a backend sends over HTTP/1 or HTTP/2.
pub(super) type BackendBody = Either<Incoming, Download>;

/// The body of a backend's response. The request counts as active until the body is dropped.
pub(super) struct ResponseBody {
    pub(super) body: BackendBody,
    pub(super) encoding: Encoding,
    pub(super) timer: StreamTimer,
    pub(super) backend: BackendGuard,
    pub(super) ejection_time: Duration,
    pub(super) _held: (ActiveGuard, ActiveRequestGuard, Observation<Arc<Port>>),
}

pub(super) enum Encoding {
    Identity,
    Gzip(Box<Gzip>),
    /// The compressed body has ended.
    Finished,
}

impl ResponseBody {
    fn poll_encoded(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, <Self as Body>::Error>>> {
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

/// Returns `true` if the backend's connection has ended within the body. A failed upload causes other errors.
fn is_broken_connection(error: &(dyn Error + 'static)) -> bool {
    match error.downcast_ref::<h2::Error>() {
        Some(error) => error.is_io() || error.is_go_away(),
        None => error.source().is_some_and(<dyn Error>::is::<std::io::Error>),
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    /// If it is an error of HTTP/2, hyper resets the client's stream with the same code.
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let polled = self.poll_encoded(context);
        if matches!(&polled, Poll::Ready(Some(Err(error))) if is_broken_connection(&**error)) {
            self.backend.record_failure(self.ejection_time);
        }
        if polled.is_ready() {
            self.timer.restart();
            return polled;
        }
        ready!(self.timer.poll(context));
        if !self.timer.waits_for_upload() {
            self.backend.record_failure(self.ejection_time);
        }
        Poll::Ready(Some(Err(h2::Error::from(h2::Reason::CANCEL).into())))
    }

    fn is_end_stream(&self) -> bool {
        match self.encoding {
            Encoding::Identity => self.body.is_end_stream(),
            Encoding::Gzip(_) => false,
            Encoding::Finished => true,
        }
    }

    fn size_hint(&self) -> SizeHint {
        if matches!(self.encoding, Encoding::Identity) { self.body.size_hint() } else { SizeHint::default() }
    }
}
