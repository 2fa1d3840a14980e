//! Request lines above the fixed limit of hyper, which Go's server accepts.
//!
//! dockerode repeats the fields of a JSON body in the query. Their names begin with a capital letter, unlike those of
//! parameters, so that they can be removed from a long line before hyper reads it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The longest URI that hyper accepts.
const URI_BYTES_MAX: usize = 65_534;
/// The longest line that is shortened, which is the limit of Go.
const LINE_BYTES_MAX: usize = 1 << 20;

/// A flag that the next input of a connection begins a request. All other input passes unchanged.
#[derive(Clone)]
pub(super) struct RequestBoundary(Arc<AtomicBool>);

impl RequestBoundary {
    pub fn mark(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// A connection whose long request lines are shortened.
pub(super) struct QueryFilter<S> {
    stream: S,
    boundary: RequestBoundary,
    /// The beginning of a request line whose end has not arrived.
    line: Vec<u8>,
    output: Bytes,
}

impl<S> QueryFilter<S> {
    pub fn new(stream: S) -> (Self, RequestBoundary) {
        let boundary = RequestBoundary(Arc::new(AtomicBool::new(true)));
        (Self { stream, boundary: boundary.clone(), line: Vec::new(), output: Bytes::new() }, boundary)
    }
}

/// Removes the fields of the body from the first line. Returns `None` if that line has to stay as it is.
fn shorten(input: &[u8]) -> Option<Vec<u8>> {
    let end = input.iter().position(|byte| *byte == b'\n')?;
    if !(URI_BYTES_MAX..=LINE_BYTES_MAX).contains(&end) {
        return None;
    }
    let (line, rest) = input.split_at(end);
    let (start, protocol) = std::str::from_utf8(line).ok()?.rsplit_once(' ')?;
    let (start, query) = start.split_once('?')?;
    let parameters: Vec<_> =
        query.split('&').filter(|pair| !pair.starts_with(|c: char| c.is_ascii_uppercase())).collect();
    Some([format!("{start}?{} {protocol}", parameters.join("&")).as_bytes(), rest].concat())
}

impl<S: AsyncRead + Unpin> AsyncRead for QueryFilter<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let start = buffer.filled().len();
        while this.output.is_empty() {
            ready!(Pin::new(&mut this.stream).poll_read(context, buffer))?;
            let input = &buffer.filled()[start..];
            let begins_long_line = this.boundary.take()
                && input.starts_with(b"POST /")
                && !input[..input.len().min(URI_BYTES_MAX)].contains(&b'\n');
            if this.line.is_empty() && !begins_long_line {
                return Poll::Ready(Ok(()));
            }
            this.line.extend_from_slice(input);
            if input.is_empty() || input.contains(&b'\n') || this.line.len() > LINE_BYTES_MAX {
                let line = std::mem::take(&mut this.line);
                this.output = shorten(&line).unwrap_or(line).into();
            }
            buffer.set_filled(start);
        }
        let length = this.output.len().min(buffer.remaining());
        buffer.put_slice(&this.output.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for QueryFilter<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn only_request_lines_between_both_limits_are_shortened() {
        let request =
            |size: usize| format!("POST /a?Env={}&version=3 HTTP/1.1\r\n\r\nbody", "x".repeat(size));
        for (input, shortened) in [
            (request(70_000), Some("POST /a?version=3 HTTP/1.1\r\n\r\nbody")),
            (request(30_000), None),
            (request(LINE_BYTES_MAX), None),
            (request(1) + &request(70_000), None),
            ("POST /unfinished".to_owned(), None),
        ] {
            for read_size in [8192, 200_000] {
                let (mut filter, _boundary) = QueryFilter::new(input.as_bytes());
                let mut output = Vec::with_capacity(read_size);

                filter.read_to_end(&mut output).await.unwrap();

                assert!(output == shortened.unwrap_or(&input).as_bytes(), "{}", input.len());
            }
        }
    }
}
