//! Sends one request of an HTTP/2 client to a backend, in the version that the backend speaks.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, HeaderValue, TRANSFER_ENCODING};
use http::request::Parts;
use http::{Request, Response};
use http_body_util::{Either, Empty};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use load_balancer::{HttpVersion, PoolMember};
use tokio::net::TcpStream;

use super::backend_connection::{Http2Connection, StreamPermit};
use super::client_pool;
use super::request_body::RequestBody;
use super::response_body::BackendBody;
use crate::port::Namespace;

/// An HTTP/1 connection, which carries one request at a time.
pub(super) type Http1Connection = SendRequest<Either<RequestBody, Empty<Bytes>>>;

/// A connection that accepts one request.
pub(super) enum Sender {
    Http1(Http1Connection),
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
            HttpVersion::Http1 => {
                let handshake = Builder::new().max_headers(http1::FIELDS_MAX).handshake(TokioIo::new(stream));
                let (sender, connection) = handshake.await.ok()?;
                // The task ends with the last request, or when the sender is dropped.
                tokio::spawn(connection);
                Some(Sender::Http1(sender))
            }
            HttpVersion::Http2 => {
                let (connection, permit) = Http2Connection::handshake(stream).await?;
                member.set_http_version(HttpVersion::Http2);
                client_pool::share(namespace, member, connection);
                Some(Sender::Http2(permit))
            }
        }
    }

    pub(super) fn http_version(&self) -> HttpVersion {
        match self {
            Sender::Http1(_) => HttpVersion::Http1,
            Sender::Http2(_) => HttpVersion::Http2,
        }
    }

    /// Sends a request, and waits for the head of its response. If that fails, the caller keeps the body where possible.
    pub(super) async fn send(
        self,
        namespace: Namespace,
        member: &Arc<PoolMember>,
        mut parts: Parts,
        body: &mut Option<RequestBody>,
    ) -> Result<Response<BackendBody>, SendError> {
        let mut sender = match self {
            Sender::Http1(sender) => sender,
            Sender::Http2(permit) => return Ok(permit.send(parts, body).await?.map(Either::Right)),
        };
        // hyper would drop the body of a GET that has no length.
        if body.is_some() && !parts.headers.contains_key(CONTENT_LENGTH) {
            parts.headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
        let outgoing = body.take().map_or_else(|| Either::Right(Empty::new()), Either::Left);
        match sender.try_send_request(Request::from_parts(parts, outgoing)).await {
            Ok(response) => {
                client_pool::put_back(namespace, member.clone(), sender);
                Ok(response.map(Either::Left))
            }
            // The body of the request has failed.
            Err(failed) if failed.error().is_user() => Err(SendError::Cancelled),
            Err(mut failed) => {
                if let Either::Left(unsent) = failed.take_message().ok_or(SendError::Closed)?.into_body() {
                    *body = Some(unsent);
                }
                Err(SendError::Unprocessed)
            }
        }
    }
}
