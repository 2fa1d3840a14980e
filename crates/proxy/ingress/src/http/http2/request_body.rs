//! The body of an HTTP/2 request, with a buffer for retries.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use crate::coarse_timer::Timer;
use bytes::Bytes;
use h2::RecvStream;
use hyper::body::{Body, Frame};
use load_balancer::RETRY_BODY_BYTES_MAX;

use super::stream_timer::StreamTimer;

/// The limit of frames in the retry buffer. Each may keep a read buffer of the connection alive.
const FRAMES_MAX: usize = 1024;

/// The body of a request. It can be read again as long as it is short.
pub(super) struct RequestBody {
    /// `None` once the limit is exceeded.
    client: Option<RecvStream>,
    timer: StreamTimer,
    /// The first frame that was read from the client. Most bodies have no other, and need no allocation.
    first_frame: Option<Frame<Bytes>>,
    /// The others, as long as the body `is_replayable`.
    further_frames: Vec<Frame<Bytes>>,
    frames_max: usize,
    /// The index of the next frame among all that are kept.
    next: usize,
    buffered_bytes: usize,
    is_replayable: bool,
    limit: Option<BodyLimit>,
    pause_max: Option<Duration>,
    /// Runs while the client sends nothing, if pauses are limited.
    pause: Option<Timer>,
}

/// The limit of a body whose length is not known in advance.
#[derive(Clone)]
pub(super) struct BodyLimit {
    allowed_bytes: u64,
    /// Shared, since the body may be gone when its request fails.
    is_exceeded: Arc<AtomicBool>,
}

impl BodyLimit {
    pub(super) fn new(allowed_bytes: u64) -> BodyLimit {
        BodyLimit { allowed_bytes, is_exceeded: Arc::default() }
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.is_exceeded.load(Ordering::Relaxed)
    }

    fn consume(&mut self, frame: &Frame<Bytes>) -> Result<(), h2::Error> {
        let left = self.allowed_bytes.checked_sub(frame.data_ref().map_or(0, Bytes::len) as u64);
        self.is_exceeded.fetch_or(left.is_none(), Ordering::Relaxed);
        self.allowed_bytes = left.ok_or(h2::Reason::CANCEL)?;
        Ok(())
    }
}

impl RequestBody {
    pub(super) fn new(client: RecvStream, timer: StreamTimer, limit: Option<BodyLimit>) -> RequestBody {
        RequestBody {
            client: Some(client),
            timer,
            first_frame: None,
            further_frames: Vec::new(),
            frames_max: FRAMES_MAX,
            next: 0,
            buffered_bytes: 0,
            is_replayable: true,
            limit,
            pause_max: None,
            pause: None,
        }
    }

    /// Sets the time without data from the client after which the request is cancelled.
    pub(super) fn limit_pauses(&mut self, pause_max: Option<Duration>) {
        (self.pause_max, self.pause) = (pause_max, None);
    }

    fn poll_pause(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(pause_max) = self.pause_max else { return Poll::Pending };
        self.pause.get_or_insert_with(|| Timer::work(pause_max)).poll(context)
    }

    pub(super) fn is_replayable(&self) -> bool {
        self.is_replayable
    }

    /// Starts again from the beginning.
    pub(super) fn rewind(&mut self) {
        (self.next, self.frames_max) = (0, FRAMES_MAX);
        self.timer.set_waits_for_upload(false);
    }

    /// Keeps only what goes into the first write of this attempt.
    pub(super) fn keep_only_first_frame(&mut self) {
        self.frames_max = 1;
    }

    /// Keeps no further frames, and discards the others unless some are still to be sent.
    pub(super) fn discard_retry_buffer(&mut self) {
        self.is_replayable = false;
        if self.next == self.kept_frames() {
            (self.first_frame, self.further_frames, self.next) = (None, Vec::new(), 0);
        }
    }

    fn kept_frames(&self) -> usize {
        usize::from(self.first_frame.is_some()) + self.further_frames.len()
    }

    fn keep(&mut self, frame: &Frame<Bytes>) {
        self.buffered_bytes += frame.data_ref().map_or(0, Bytes::len);
        if self.buffered_bytes > RETRY_BODY_BYTES_MAX || self.next >= self.frames_max {
            return self.discard_retry_buffer();
        }
        match self.next {
            0 => self.first_frame = Some(copy(frame)),
            _ => self.further_frames.push(copy(frame)),
        }
        self.next += 1;
    }
}

/// Reads the rest of a refused body for a moment, like the lingering close of HTTP/1. Dropping it would reset the stream,
/// and curl before version 8 then reports that instead of the response.
pub(super) fn discard(mut body: RecvStream) {
    const TIMEOUT: Duration = Duration::from_secs(2);
    if !body.is_end_stream() {
        tokio::spawn(tokio::time::timeout(TIMEOUT, async move {
            while let Some(Ok(_)) = poll_fn(|context| poll_frame(&mut body, context)).await {}
        }));
    }
}

/// Returns the next frame of a stream, and reopens the flow-control window by its size.
pub(super) fn poll_frame(
    stream: &mut RecvStream,
    context: &mut Context<'_>,
) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
    let Some(data) = ready!(stream.poll_data(context)?) else {
        return stream
            .poll_trailers(context)
            .map_ok(|fields| fields.map(Frame::trailers))
            .map(Result::transpose);
    };
    stream.flow_control().release_capacity(data.len())?;
    Poll::Ready(Some(Ok(Frame::data(data))))
}

/// Copies a frame; its data is shared.
fn copy(frame: &Frame<Bytes>) -> Frame<Bytes> {
    match frame.trailers_ref() {
        Some(trailers) => Frame::trailers(trailers.clone()),
        None => Frame::data(frame.data_ref().cloned().unwrap_or_default()),
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let kept = self.first_frame.iter().chain(&self.further_frames).nth(self.next).map(copy);
        if let Some(frame) = kept {
            self.next += 1;
            return Poll::Ready(Some(Ok(frame)));
        }
        let client = self.client.as_mut().ok_or_else(|| h2::Error::from(h2::Reason::CANCEL))?;
        let polled = poll_frame(client, context);
        self.timer.set_waits_for_upload(polled.is_pending());
        let Poll::Ready(polled) = polled else {
            return self.poll_pause(context).map(|()| Some(Err(h2::Reason::CANCEL.into())));
        };
        self.pause = None;
        self.timer.restart();
        let Some(frame) = polled.transpose()? else { return Poll::Ready(None) };
        if let Some(Err(error)) = self.limit.as_mut().map(|limit| limit.consume(&frame)) {
            self.client.take().into_iter().for_each(discard);
            return Poll::Ready(Some(Err(error)));
        }
        if self.is_replayable {
            self.keep(&frame);
        }
        Poll::Ready(Some(Ok(frame)))
    }

    fn is_end_stream(&self) -> bool {
        self.next == self.kept_frames() && self.client.as_ref().is_some_and(RecvStream::is_end_stream)
    }
}
