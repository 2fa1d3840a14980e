//! Writes a request to its connection.

use std::io::ErrorKind;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::HeaderMap;
use http::request::Parts;
use http::uri::Authority;
use hyper::body::{Body, Frame};
use tokio::io::AsyncWrite;

use crate::http1_client::Error;
use crate::http1_client::encoder::{Framing, write_head};

/// Enough for most heads.
const HEAD_CAPACITY_BYTES: usize = 1024;

/// The way in which the writing of a request has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UploadEnd {
    Complete,
    /// The server had ended its side of the connection with FIN, and accepts no more.
    Closed,
    /// The connection has failed. The kernel reports that only once, so that reads find an ordinary end.
    Aborted,
}

/// The part of a request that has not been written yet.
pub(crate) struct Upload<B> {
    out: Vec<u8>,
    written_bytes: usize,
    pub(crate) body: Option<B>,
    is_body_read: bool,
    /// The connection has taken no byte.
    pub(crate) is_unsent: bool,
    framing: Framing,
    /// `out` has only the head, and the body has not been polled.
    is_new: bool,
}

impl<B: Body<Data = Bytes> + Unpin> Upload<B> {
    pub(crate) fn new(parts: &Parts, host: &Authority, body: Option<B>) -> Upload<B> {
        let framing = if body.is_some() { Framing::of(&parts.headers) } else { Framing::Length(0) };
        let mut out = Vec::with_capacity(HEAD_CAPACITY_BYTES);
        write_head(parts, host, &framing, &mut out);
        Upload {
            out,
            written_bytes: 0,
            is_body_read: body.is_none(),
            body,
            is_unsent: true,
            framing,
            is_new: true,
        }
    }

    /// Writes as much as possible; ready at the end of the request or of the connection. Fails if the body does.
    pub(crate) fn poll(
        &mut self,
        socket: &mut (impl AsyncWrite + Unpin),
        context: &mut Context<'_>,
    ) -> Poll<Result<UploadEnd, Error>> {
        // A short body goes in one packet with the head, which does not wait for it.
        if std::mem::take(&mut self.is_new) {
            let _ = self.poll_body(context)?;
        }
        loop {
            while self.written_bytes < self.out.len() {
                match ready!(Pin::new(&mut *socket).poll_write(context, &self.out[self.written_bytes..])) {
                    Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                        return Poll::Ready(Ok(UploadEnd::Closed));
                    }
                    Ok(0) | Err(_) => return Poll::Ready(Ok(UploadEnd::Aborted)),
                    Ok(bytes) => self.written_bytes += bytes,
                }
                self.is_unsent = false;
            }
            if self.is_body_read {
                self.out = Vec::new();
                return Poll::Ready(Ok(UploadEnd::Complete));
            }
            self.out.clear();
            self.written_bytes = 0;
            ready!(self.poll_body(context))?;
        }
    }

    /// Appends the next frame of the body to `out`.
    fn poll_body(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        let Some(body) = &mut self.body else { return Poll::Ready(Ok(())) };
        let frame =
            ready!(Pin::new(&mut *body).poll_frame(context)).transpose().map_err(|_| Error::RequestBody)?;
        let trailers = match frame.map(Frame::into_data) {
            Some(Ok(data)) => {
                self.framing.write_data(&data, &mut self.out)?;
                if !body.is_end_stream() && self.framing != Framing::Length(0) {
                    return Poll::Ready(Ok(()));
                }
                HeaderMap::new()
            }
            Some(Err(frame)) => frame.into_trailers().unwrap_or_default(),
            None => HeaderMap::new(),
        };
        self.is_body_read = true;
        Poll::Ready(self.framing.write_end(&trailers, &mut self.out))
    }
}
