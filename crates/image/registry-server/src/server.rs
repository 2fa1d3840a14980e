//! The HTTP server.

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::time::Duration;

use axum::body::Body;
use http::{HeaderValue, Method, Request, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::audit::{Operation, Outcome};
use crate::content::Registry;
use crate::error::{ApiError, ErrorCode};
use crate::routes;
use crate::write_guard::Connection;

/// The backoff after a failed `accept`, as when no file descriptor is left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// Limit for the headers of a request, and for the part of its body that is read ahead.
const READ_BUFFER_BYTES_MAX: usize = 128 << 10;
/// The time for which an error response waits for the rest of its request.
const RESPONSE_DELAY_MAX: Duration = Duration::from_secs(10);
/// The silence after which a body is no longer drained, which closes its connection.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for requests in progress at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// A socket on which a registry is served.
#[derive(Debug)]
pub enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener),
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Listener {
    /// Returns the next connection, and its addresses if it has some.
    async fn accept(&self) -> io::Result<(Box<dyn Stream>, Option<Connection>)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, client) = listener.accept().await?;
                // Without it, small responses wait for the client's acknowledgement.
                let _ = stream.set_nodelay(true);
                let connection = Connection { client, server: stream.local_addr()? };
                Ok((Box::new(stream), Some(connection)))
            }
            Self::Unix(listener) => Ok((Box::new(listener.accept().await?.0), None)),
        }
    }
}

/// Serves a registry on a listener until `stop` is true.
///
/// Requests in progress then have 5 seconds to finish. Clients can continue interrupted uploads after the next start.
pub async fn serve(listener: Listener, registry: Registry, mut stop: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_ended) = connections.join_next() => continue,
            _ = stop.wait_for(|stop| *stop) => break,
        };
        match accepted {
            Ok((stream, tcp)) => {
                connections.spawn(serve_connection(stream, tcp, registry.clone(), stop.clone()));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection to the registry");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

async fn serve_connection(
    stream: Box<dyn Stream>,
    tcp: Option<Connection>,
    registry: Registry,
    mut stop: watch::Receiver<bool>,
) {
    let service = service_fn(move |request| {
        let registry = registry.clone();
        async move { Ok::<_, Infallible>(handle_request(&registry, tcp, request).await) }
    });
    let mut server = http1::Builder::new();
    server.max_buf_size(READ_BUFFER_BYTES_MAX);
    let mut connection = pin!(server.serve_connection(TokioIo::new(stream), service));
    let stopped = async { drop(stop.wait_for(|stop| *stop).await) };
    let result = tokio::select! {
        result = connection.as_mut() => result,
        () = stopped => {
            connection.as_mut().graceful_shutdown();
            tokio::time::timeout(SHUTDOWN_TIMEOUT, connection).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "a connection to the registry was aborted");
    }
}

async fn handle_request(
    registry: &Registry,
    tcp: Option<Connection>,
    request: Request<Incoming>,
) -> Response<Body> {
    let (parts, mut body) = request.into_parts();
    let client = tcp.map(|connection| connection.client);
    let audited = registry.audit.as_ref().zip(routes::audited(&parts));
    let record_end =
        audited.map(|(audit, (action, object))| audit.record(Operation { client, action, object }));
    let handled = match authorize(registry, tcp, &parts.method).await {
        Ok(()) => routes::handle(registry, &parts, &mut body).await,
        Err(refusal) => Err(refusal),
    };
    if let Some(record_end) = record_end {
        record_end(match &handled {
            Ok(response) => Outcome { status: response.status().as_u16(), error: String::new() },
            Err(error) => error.outcome(),
        });
    }
    let mut response = handled.unwrap_or_else(ApiError::into_response);
    let version = HeaderValue::from_static("registry/2.0");
    response.headers_mut().insert("docker-distribution-api-version", version);
    if !response.status().is_success() {
        // A client that is still writing when the connection is closed never reads the error response.
        let drain = tokio::spawn(async move {
            while let Ok(Some(Ok(_))) = tokio::time::timeout(DRAIN_IDLE_TIMEOUT, body.frame()).await {}
        });
        let _continues_in_background = tokio::time::timeout(RESPONSE_DELAY_MAX, drain).await;
    }
    response
}

async fn authorize(registry: &Registry, tcp: Option<Connection>, method: &Method) -> Result<(), ApiError> {
    let (Some(guard), Some(connection)) = (&registry.write_guard, tcp) else { return Ok(()) };
    if matches!(*method, Method::GET | Method::HEAD) {
        return Ok(());
    }
    guard.check(connection).await.map_err(|refusal| ApiError::new(ErrorCode::Denied, refusal.to_string()))
}
