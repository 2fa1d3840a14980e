//! Sends one request of an HTTP/2 client to a backend, in the version that the backend speaks.

use std::sync::Arc;

use crate::http1_client::Exchange;
use http::Response;
use http::request::Parts;
use http::uri::Authority;
use load_balancer::{HttpVersion, PoolMember};
use tokio::net::TcpStream;

use super::backend_body::BackendBody;
use super::backend_connection::{Http2Connection, StreamPermit};
use super::client_pool;
use super::request_body::RequestBody;
use crate::port::Namespace;

/// A connection that accepts one request.
pub(super) enum Sender {
    Http1(TcpStream),
    Http2(StreamPermit),
}

/// The reason for which a request has no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SendError {
    /// The backend ended the connection after earlier requests, and has not processed this one.
    Unprocessed,
    /// The backend has not processed the request, and may accept none at all.
    Refused,
    /// The backend has reset the stream.
    Reset(h2::Reason),
    /// The client has reset the stream.
    Cancelled,
    /// The connection has ended. The request may have been processed.
    Closed,
    /// The response cannot be forwarded.
    Invalid(&'static str),
}

impl Sender {
    /// Performs the handshake on a new connection. Returns `None` if that fails.
    pub(super) async fn handshake(
        namespace: Namespace,
        member: &Arc<PoolMember>,
        stream: TcpStream,
        http_version: HttpVersion,
    ) -> Option<Sender> {
        match http_version {
            HttpVersion::Http1 => Some(Sender::Http1(stream)),
            HttpVersion::Http2 => {
                let (connection, permit) = Http2Connection::handshake(stream).await?;
                member.set_http_version(HttpVersion::Http2);
                client_pool::share(namespace, member, connection);
                Some(Sender::Http2(permit))
            }
        }
    }

    /// Sends a request, and waits for the head of its response. If that fails, the caller keeps the body where possible.
    pub(super) async fn send(
        self,
        namespace: Namespace,
        member: &Arc<PoolMember>,
        parts: &Parts,
        host: &Authority,
        body: &mut Option<Box<RequestBody>>,
    ) -> Result<Response<BackendBody>, SendError> {
        let stream = match self {
            Sender::Http1(stream) => stream,
            Sender::Http2(permit) => {
                return Ok(permit.send(parts, host, body).await?.map(BackendBody::Http2));
            }
        };
        if let Some(body) = body {
            body.discard_retry_buffer();
        }
        match Exchange::new(stream, parts, host, body.take()).await {
            Ok(response) => Ok(response.map(|download| BackendBody::http1(download, namespace, member))),
            Err(crate::http1_client::Error::RequestBody) => Err(SendError::Cancelled),
            Err(crate::http1_client::Error::Closed) => Err(SendError::Closed),
            Err(crate::http1_client::Error::InvalidResponse(reason)) => Err(SendError::Invalid(reason)),
        }
    }
}
