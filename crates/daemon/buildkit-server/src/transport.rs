//! HTTP/2 on connections that exist already, and byte streams in gRPC messages.

use std::io;
use std::task::{Context, Poll};

use buildkit_wire::BytesMessage;
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::io::{ReaderStream, StreamReader};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::body::Body;
use tonic::{Response, Status, Streaming};

use crate::Error;

/// The size of the messages of a byte stream.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;
/// Twice the window of an SSH channel, so that it does not limit an upload through one.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// Many times that of a stream, so that streams which are not being read do not block the others.
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 128 << 20;

/// Runs the tasks of a connection until a token is canceled, so that none continues for a user who has been removed.
#[derive(Clone)]
pub(crate) struct Executor(pub CancellationToken);

impl<F: Future<Output: Send> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        tokio::spawn(self.0.clone().run_until_cancelled_owned(task));
    }
}

/// The transport of gRPC clients on one connection.
#[derive(Clone)]
pub(crate) struct Channel(http2::SendRequest<Body>);

impl Channel {
    /// Starts HTTP/2 as the client. The future drives the connection, and ends with it.
    pub async fn open(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        executor: Executor,
    ) -> hyper::Result<(Self, impl Future<Output = hyper::Result<()>>)> {
        let (requests, connection) = http2::Builder::new(executor)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(CHUNK_BYTES as u32)
            .handshake(TokioIo::new(stream))
            .await?;
        Ok((Self(requests), connection))
    }

    /// Returns a generated client, given its `with_origin`.
    pub fn client<C>(&self, with_origin: fn(Self, http::Uri) -> C) -> C {
        with_origin(self.clone(), http::Uri::from_static("http://localhost"))
    }
}

impl tower::Service<http::Request<Body>> for Channel {
    type Response = http::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, hyper::Result<Self::Response>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

/// Starts a streaming call, and returns its responses. It does not wait for their headers, which a peer may send only after
/// it has read requests.
pub(crate) fn responses<M: Send + 'static>(
    call: impl Future<Output = Result<Response<Streaming<M>>, Status>> + Send + 'static,
) -> stream::BoxStream<'static, Result<M, Error>> {
    let call = AbortOnDropHandle::new(tokio::spawn(call));
    stream::once(async { Ok::<_, Error>(call.await??.into_inner().map_err(Error::from)) })
        .try_flatten()
        .boxed()
}

/// Returns a reader of the bytes in messages.
pub(crate) fn reader(
    messages: impl Stream<Item = Result<BytesMessage, Error>> + Send + Unpin,
) -> impl AsyncRead + Send + Unpin {
    StreamReader::new(messages.map(|message| message.map(|message| message.data).map_err(io::Error::other)))
}

/// Returns the bytes of a reader as messages, up to its end or an error.
pub(crate) fn messages(reader: impl AsyncRead + Send + 'static) -> stream::BoxStream<'static, BytesMessage> {
    let chunks = ReaderStream::with_capacity(reader, CHUNK_BYTES);
    chunks.filter_map(|chunk| std::future::ready(chunk.ok().map(|data| BytesMessage { data }))).boxed()
}
