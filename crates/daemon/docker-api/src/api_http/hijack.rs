//! Hijacked connections: `attach` and `exec` upgrade from HTTP to a raw stream.

pub mod websocket;

use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::backend::{ApiError, Connection, Duplex};
use axum::extract::FromRequestParts;
use axum::response::Response;
use bytes::Bytes;
use engine::Session;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, Stream};
use http::request::Parts;
use http::{HeaderValue, StatusCode, header};
use hyper::ext::ReasonPhrase;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use crate::api_http::request::{RouteResult, Version};
use crate::api_http::respond;

const RAW_STREAM: &str = "application/vnd.docker.raw-stream";
/// docker-py reads the head of a response into a buffer that it discards, with the output that arrived together.
const READ_AHEAD_CLIENT: &str = "docker-sdk-python";
/// The time for such a client to read the head alone: on a busy machine, it may wait over 20 ms for a processor.
const OUTPUT_DELAY: Duration = Duration::from_millis(100);
/// The time that a client gets to close its side after the end of the output.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Size of the output buffer for a client that did not request an upgrade.
const OUTPUT_BUFFER_BYTES: usize = 64 << 10;

/// The work on a connection after its last response. It runs in the connection's own task, and ends with it.
#[derive(Clone, Default)]
pub struct UpgradeTask(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl UpgradeTask {
    /// Runs the work, if there is any.
    pub async fn run(&self) {
        let task = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(task) = task {
            task.await;
        }
    }

    pub fn set(&self, task: BoxFuture<'static, ()>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(task);
    }
}

/// A request whose response is a hijacked connection.
pub struct Hijack {
    version: Version,
    /// Present if the client requests an upgrade.
    upgrade: Option<(OnUpgrade, UpgradeTask)>,
    output_delay: Option<Duration>,
}

impl<S: Send + Sync> FromRequestParts<S> for Hijack {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Infallible> {
        let Ok(version) = Version::from_request_parts(parts, state).await;
        let upgrade_task = parts.extensions.get::<UpgradeTask>().cloned();
        let upgrade = parts.extensions.remove::<OnUpgrade>().zip(upgrade_task);
        let agent = parts.headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok());
        let output_delay =
            agent.is_some_and(|agent| agent.starts_with(READ_AHEAD_CLIENT)).then_some(OUTPUT_DELAY);
        Ok(Self { version, upgrade, output_delay })
    }
}

impl Hijack {
    /// Responds, and connects the client to a byte stream.
    pub fn into_connection(self, stream: Connection) -> RouteResult {
        let Some((upgrade, upgrade_task)) = self.upgrade else {
            return Err(ApiError::bad_request(
                "the request needs the headers `Connection: Upgrade` and `Upgrade: tcp`",
            ));
        };
        upgrade_task.set(Box::pin(async move {
            match upgrade.await {
                Ok(client) => relay(TokioIo::new(client), stream).await,
                Err(error) => tracing::debug!(%error, "a forwarded connection was aborted"),
            }
        }));
        Ok(upgraded_response(RAW_STREAM))
    }

    /// Responds, and hands the connection to a client or server of HTTP/2.
    pub fn into_http2<F, E>(self, serve: impl FnOnce(Connection) -> F + Send + 'static) -> RouteResult
    where
        F: Future<Output = Result<(), E>> + Send,
        E: std::fmt::Debug,
    {
        let Some((upgrade, upgrade_task)) = self.upgrade else {
            return Err(ApiError::bad_request(
                "the request needs the headers `Connection: Upgrade` and `Upgrade: h2c`",
            ));
        };
        upgrade_task.set(Box::pin(async move {
            let Ok(connection) = upgrade.await else { return };
            if let Err(error) = serve(Box::new(TokioIo::new(connection))).await {
                tracing::debug!(?error, "an upgraded HTTP/2 connection was aborted");
            }
        }));
        let mut response = respond::bare(StatusCode::SWITCHING_PROTOCOLS);
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        response.headers_mut().insert(header::UPGRADE, HeaderValue::from_static("h2c"));
        Ok(response)
    }

    /// Responds, and connects the client to a process: in both directions after an upgrade. Without one, the client
    /// only gets the output, as the body of a plain response.
    pub fn into_response(self, session: Session) -> Response {
        let content_type = respond::output_type(session.is_raw(), self.version);
        let Some((upgrade, upgrade_task)) = self.upgrade else {
            return respond::stream(content_type, output_stream(session));
        };
        upgrade_task.set(Box::pin(async move {
            let upgraded = upgrade.await;
            if let Some(delay) = self.output_delay {
                tokio::time::sleep(delay).await;
            }
            let result = match upgraded {
                Ok(connection) => session.run(TokioIo::new(connection)).await,
                Err(error) => Err(std::io::Error::other(error)),
            };
            if let Err(error) = result {
                tracing::debug!(%error, "a hijacked connection to a container was aborted");
            }
        }));
        upgraded_response(content_type)
    }
}

fn upgraded_response(content_type: &'static str) -> Response {
    let mut response = respond::bare(StatusCode::SWITCHING_PROTOCOLS);
    response.extensions_mut().insert(ReasonPhrase::from_static(b"UPGRADED"));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(header::UPGRADE, HeaderValue::from_static("tcp"));
    response
}

/// Copies between a client and a server in both directions, until the server has closed its direction.
pub async fn relay(client: impl Duplex, server: impl Duplex) {
    let (mut client_reader, mut client_writer) = tokio::io::split(client);
    let (mut server_reader, mut server_writer) = tokio::io::split(server);
    let input = async {
        // After an error, the server gets the end of the input too.
        let _copied = tokio::io::copy(&mut client_reader, &mut server_writer).await;
        let _closed = server_writer.shutdown().await;
        std::future::pending::<()>().await;
    };
    let output = async {
        let _copied = tokio::io::copy(&mut server_reader, &mut client_writer).await;
        let _closed = client_writer.shutdown().await;
    };
    tokio::select! {
        () = input => {}
        () = output => {}
    }
    // Closing a socket with unread data sends a reset, which the client would report as an error.
    let rest = async { tokio::io::copy(&mut client_reader, &mut tokio::io::sink()).await };
    let _closed = tokio::time::timeout(CLOSE_TIMEOUT, rest).await;
}

/// Returns the output of a process. Its standard input stays open and empty.
fn output_stream(session: Session) -> impl Stream<Item = Bytes> + Send {
    let (output, session_end) = tokio::io::duplex(OUTPUT_BUFFER_BYTES);
    stream::unfold(
        OutputReader { output, session: Some(Box::pin(session.run(session_end))) },
        OutputReader::next,
    )
}

struct OutputReader {
    output: DuplexStream,
    session: Option<BoxFuture<'static, std::io::Result<()>>>,
}

impl OutputReader {
    async fn next(mut self) -> Option<(Bytes, Self)> {
        let mut chunk = bytes::BytesMut::with_capacity(OUTPUT_BUFFER_BYTES);
        loop {
            let Some(session) = &mut self.session else {
                let length = self.output.read_buf(&mut chunk).await.ok()?;
                return (length > 0).then(|| (chunk.freeze(), self));
            };
            tokio::select! {
                read = self.output.read_buf(&mut chunk) => {
                    return (read.ok()? > 0).then(|| (chunk.freeze(), self));
                }
                _over = session => self.session = None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixStream;

    use super::*;

    #[tokio::test]
    async fn client_with_unread_input_gets_the_end_of_the_output() {
        let (mut client, api) = UnixStream::pair().unwrap();
        let (mut server, api_to_server) = UnixStream::pair().unwrap();
        let relaying = tokio::spawn(relay(api, api_to_server));
        server.write_all(b"output").await.unwrap();
        drop(server);
        tokio::time::sleep(Duration::from_millis(20)).await;
        let client_input = client.write_all(b"unread").await;

        let mut output = Vec::new();
        client.read_to_end(&mut output).await.unwrap();
        drop(client);

        assert!(client_input.is_ok());
        assert_eq!(output, b"output");
        relaying.await.unwrap();
    }
}
