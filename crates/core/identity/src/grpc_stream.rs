//! Byte streams over gRPC calls.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio_stream::Stream;
use tokio_util::sync::PollSender;
use tonic::Streaming;
use wire::pb;

/// The maximum size of a message, well below the limit of gRPC.
const MESSAGE_BYTES_MAX: usize = 256 << 10;

/// A connection whose two directions are the messages of a gRPC call in both directions.
///
/// The end of the messages is the end of that direction. If the call is aborted, reading fails.
#[derive(Debug)]
pub struct GrpcStream {
    incoming: Streaming<pb::ConnectionData>,
    /// The rest of the last message.
    unread: Bytes,
    outgoing: PollSender<pb::ConnectionData>,
}

impl GrpcStream {
    /// Creates a connection from the messages of a call.
    pub fn new(incoming: Streaming<pb::ConnectionData>, outgoing: mpsc::Sender<pb::ConnectionData>) -> Self {
        Self { incoming, unread: Bytes::new(), outgoing: PollSender::new(outgoing) }
    }
}

impl AsyncRead for GrpcStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            match ready!(Pin::new(&mut self.incoming).poll_next(context)) {
                Some(Ok(message)) => self.unread = message.data,
                // A status displays its source in the debug format.
                Some(Err(status)) => return Poll::Ready(Err(io::Error::other(status.message()))),
                None => return Poll::Ready(Ok(())),
            }
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread[..length]);
        self.unread.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for GrpcStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let closed = |_| io::Error::from(io::ErrorKind::BrokenPipe);
        ready!(self.outgoing.poll_reserve(context)).map_err(closed)?;
        let length = bytes.len().min(MESSAGE_BYTES_MAX);
        let data = Bytes::copy_from_slice(&bytes[..length]);
        self.outgoing.send_item(pb::ConnectionData { request: None, data }).map_err(closed)?;
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outgoing.close();
        Poll::Ready(Ok(()))
    }
}
