//! A TCP socket with read-ahead, since rustls reads 4 KiB at a time. An idle socket has no buffer.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

const READ_AHEAD_BYTES: usize = 64 * 1024;

pub(super) struct Socket {
    pub stream: TcpStream,
    unread: Bytes,
    /// The last system call has filled its buffer.
    expects_more: bool,
}

impl Socket {
    pub fn new(stream: TcpStream) -> Self {
        Self { stream, unread: Bytes::new(), expects_more: false }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, unread, expects_more } = self.get_mut();
        if unread.is_empty() {
            if !std::mem::take(expects_more) {
                ready!(Pin::new(stream).poll_read(cx, buf))?;
                *expects_more = buf.remaining() == 0;
                return Poll::Ready(Ok(()));
            }
            let mut ahead = Vec::with_capacity(READ_AHEAD_BYTES);
            ready!(tokio_util::io::poll_read_buf(Pin::new(stream), cx, &mut ahead))?;
            *expects_more = ahead.len() == READ_AHEAD_BYTES;
            *unread = ahead.into();
        }
        let length = unread.len().min(buf.remaining());
        buf.put_slice(&unread[..length]);
        unread.advance(length);
        if unread.is_empty() {
            // Frees the buffer.
            *unread = Bytes::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn read_ahead_keeps_all_bytes_in_order() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        for length in [0, 1, 4096, 4097, 4096 + READ_AHEAD_BYTES, 1_000_000] {
            let mut sender = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let mut socket = Socket::new(listener.accept().await.unwrap().0);
            let sent: Vec<u8> = (0..251).cycle().take(length).collect();
            let (expected, mut received, mut part) = (sent.clone(), Vec::new(), [0; 4096]);

            tokio::spawn(async move { sender.write_all(&sent).await.unwrap() });
            while let count @ 1.. = socket.read(&mut part).await.unwrap() {
                received.extend_from_slice(&part[..count]);
            }

            assert!(received == expected, "{length} bytes");
        }
    }
}
