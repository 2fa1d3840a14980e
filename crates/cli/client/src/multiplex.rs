//! Many connections to a daemon within one SSH session, each as a stream of HTTP/2. sshd limits the sessions of a login
//! to 10, and each would cost a process and two round trips.
//!
//! The client begins with [`OFFER`]. `system dial-stdio` answers with [`ACCEPTANCE`], and HTTP/2 follows. An older one
//! passes the offer to its daemon, for which it is a valid request. The remote command is thus the same for all versions,
//! also if `authorized_keys` forces it.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, RecvStream, SendStream};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};

use crate::{Connection, DaemonHost, connect};

/// The first bytes of a client that can multiplex.
pub const OFFER: &[u8] = b"GET /_ping HTTP/1.1\r\nHost: drover\r\nDrover-Multiplex: 1\r\n\r\n";
/// The line with which a server accepts the offer.
pub const ACCEPTANCE: &[u8] = b"Drover-Multiplex: 1\r\n";

/// Twice the window of an SSH channel, so that it stays full: HTTP/2 returns capacity only in large steps.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// Large enough that streams without a reader do not block the others.
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;
const FRAME_BYTES: u32 = 256 << 10;

/// The client's end.
pub(crate) struct Multiplexer(SendRequest<Bytes>);

impl Multiplexer {
    /// Takes a connection from which [`ACCEPTANCE`] has been read.
    pub async fn start(transport: Connection) -> io::Result<Self> {
        let mut builder = h2::client::Builder::new();
        builder
            .initial_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        builder.max_frame_size(FRAME_BYTES).max_local_error_reset_streams(None);
        let (sender, connection) =
            builder.handshake::<_, Bytes>(transport).await.map_err(io::Error::other)?;
        // The task ends with the transport, or after the last sender and stream.
        tokio::spawn(connection);
        Ok(Self(sender))
    }

    /// Opens a connection, without a round trip.
    pub async fn open(&self) -> io::Result<Connection> {
        let request = http::Request::post("http://drover/").body(()).map_err(io::Error::other)?;
        let mut sender = self.0.clone().ready().await.map_err(io::Error::other)?;
        let (response, output) = sender.send_request(request, false).map_err(io::Error::other)?;
        Ok(Box::new(Stream { output, input: Input::Expected(response), buffer: Bytes::new() }))
    }
}

/// Accepts an [`OFFER`] that has been read, and connects each stream with the daemon until the client is gone.
pub async fn serve(mut transport: Connection, host: &DaemonHost) -> io::Result<()> {
    transport.write_all(ACCEPTANCE).await?;
    transport.flush().await?;
    let mut builder = h2::server::Builder::new();
    builder.initial_window_size(STREAM_WINDOW_BYTES).initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    // The client has logged in, and closes most streams with a reset.
    builder
        .max_frame_size(FRAME_BYTES)
        .max_local_error_reset_streams(None)
        .max_pending_accept_reset_streams(usize::MAX);
    let mut connection = builder.handshake::<_, Bytes>(transport).await.map_err(io::Error::other)?;
    while let Some(Ok((request, mut responder))) = connection.accept().await {
        let host = host.clone();
        // A task that fails resets its stream.
        tokio::spawn(async move {
            let daemon = connect(&host).await?;
            let output = responder.send_response(http::Response::new(()), false).map_err(io::Error::other)?;
            let client = Stream { output, input: Input::Open(request.into_body()), buffer: Bytes::new() };
            forward(Box::new(client), daemon).await
        });
    }
    Ok(())
}

/// Copies both directions. A daemon may close its connection before it has read a request: its response still arrives.
pub(crate) async fn forward(client: Connection, daemon: Connection) -> io::Result<()> {
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (mut from_daemon, mut to_daemon) = tokio::io::split(daemon);
    let upload = async {
        let _interrupted = tokio::io::copy(&mut from_client, &mut to_daemon).await;
        let _closed = to_daemon.shutdown().await;
        tokio::io::copy(&mut from_client, &mut tokio::io::sink()).await
    };
    let download = async {
        let _interrupted = tokio::io::copy(&mut from_daemon, &mut to_client).await;
        to_client.shutdown().await
    };
    tokio::try_join!(upload, download).map(drop)
}

struct Stream {
    output: SendStream<Bytes>,
    input: Input,
    buffer: Bytes,
}

enum Input {
    Expected(ResponseFuture),
    Open(RecvStream),
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        target: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let stream = self.get_mut();
        while stream.buffer.is_empty() {
            match &mut stream.input {
                Input::Expected(response) => {
                    let response = ready!(Pin::new(response).poll(context)).map_err(io::Error::other)?;
                    stream.input = Input::Open(response.into_body());
                }
                Input::Open(input) => match ready!(input.poll_data(context)) {
                    Some(Ok(bytes)) => {
                        let _already_closed = input.flow_control().release_capacity(bytes.len());
                        stream.buffer = bytes;
                    }
                    Some(Err(error)) if error.reason() != Some(Reason::NO_ERROR) => {
                        return Poll::Ready(Err(io::Error::other(error)));
                    }
                    Some(Err(_)) | None => break,
                },
            }
        }
        let length = stream.buffer.len().min(target.remaining());
        target.put_slice(&stream.buffer.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let output = &mut self.get_mut().output;
        output.reserve_capacity(bytes.len());
        while output.capacity() == 0 {
            if !matches!(ready!(output.poll_capacity(context)), Some(Ok(_))) {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            }
        }
        let length = output.capacity().min(bytes.len());
        output.send_data(Bytes::copy_from_slice(&bytes[..length]), false).map_err(io::Error::other)?;
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let _already_closed = self.get_mut().output.send_data(Bytes::new(), true);
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn concurrent_streams_are_independent_and_half_close() {
        let dir = tempfile::tempdir().unwrap();
        let listener = tokio::net::UnixListener::bind(dir.path().join("socket")).unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let mut bytes = Vec::new();
                    stream.read_to_end(&mut bytes).await.unwrap();
                    stream.write_all(&bytes).await.unwrap();
                });
            }
        });
        let (mut near, far) = tokio::io::duplex(64 << 10);
        let host = DaemonHost::Unix(dir.path().join("socket"));
        tokio::spawn(async move { serve(Box::new(far), &host).await });
        near.read_exact(&mut [0; ACCEPTANCE.len()]).await.unwrap();
        let multiplexer = Multiplexer::start(Box::new(near)).await.unwrap();

        let mut streams = Vec::new();
        for number in 0..30_u8 {
            // The first exceeds its window, and is read last.
            let sent = vec![number; if number == 0 { 5 << 20 } else { 10 }];
            let mut stream = multiplexer.open().await.unwrap();
            stream.write_all(&sent).await.unwrap();
            stream.shutdown().await.unwrap();
            streams.push((stream, sent));
        }

        for (mut stream, sent) in streams.into_iter().rev() {
            let mut received = Vec::new();
            stream.read_to_end(&mut received).await.unwrap();
            assert!(received == sent, "stream {}", sent[0]);
        }
    }
}
