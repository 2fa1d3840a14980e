//! The connection of an HTTP client, with or without TLS.

use std::future::poll_fn;
use std::io::{self, IoSlice, Write};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

use crate::final_write;

/// With TLS, written bytes may stay in a buffer until the stream is flushed.
pub(crate) enum ClientStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// Evaluates an expression with the pinned stream of either kind.
macro_rules! delegate {
    ($this:ident, $stream:ident => $call:expr) => {
        match $this.get_mut() {
            ClientStream::Plain(plain) => {
                let $stream = Pin::new(plain);
                $call
            }
            ClientStream::Tls(tls) => {
                let $stream = Pin::new(&mut **tls);
                $call
            }
        }
    };
}

impl ClientStream {
    /// Returns the socket, for its options and errors.
    pub(crate) fn socket(&self) -> &TcpStream {
        match self {
            ClientStream::Plain(plain) => plain,
            ClientStream::Tls(tls) => tls.get_ref().0,
        }
    }

    /// Returns the socket if it has the bytes of HTTP, so that they can be spliced.
    pub(crate) fn plain(&self) -> Option<&TcpStream> {
        if let ClientStream::Plain(plain) = self { Some(plain) } else { None }
    }

    /// Waits until the stream is readable, and consumes nothing. Returns `true` at its end.
    pub(crate) fn poll_peek_end(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        match self {
            ClientStream::Plain(plain) => {
                plain.poll_peek(context, &mut ReadBuf::new(&mut [0])).map_ok(|bytes| bytes == 0)
            }
            ClientStream::Tls(tls) => Pin::new(&mut **tls).poll_fill_buf(context).map_ok(<[u8]>::is_empty),
        }
    }

    /// Waits until the client has closed its sending side or reset the connection, and consumes nothing.
    pub(crate) async fn closed(&mut self) {
        if let Ok(false) = poll_fn(|context| self.poll_peek_end(context)).await {
            // With unread data the socket stays readable, so that there is no event to wait for.
            while self.socket().ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
                tokio::time::sleep(crate::coarse_timer::TICK).await;
            }
        }
    }

    /// Writes the last bytes, which go in one packet with the end of the stream. The shutdown must follow at once.
    pub(crate) fn poll_write_last(
        &mut self,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let tls = match self {
            ClientStream::Plain(plain) => return final_write::poll_write(plain, context, bytes),
            ClientStream::Tls(tls) => tls,
        };
        let connection = tls.get_mut().1;
        match connection.writer().write(bytes)? {
            0 => Pin::new(&mut **tls).poll_write(context, bytes),
            written => {
                if written == bytes.len() {
                    connection.send_close_notify();
                }
                Poll::Ready(Ok(written))
            }
        }
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        delegate!(self, stream => stream.poll_read(context, buffer))
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        delegate!(self, stream => stream.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        delegate!(self, stream => stream.poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, stream => stream.poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, stream => stream.poll_shutdown(context))
    }
}
