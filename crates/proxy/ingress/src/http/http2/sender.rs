//! Sends one request of an HTTP/2 client to a backend, in the version that the backend speaks.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use crate::http1_client::{Error, Exchange};
use http::Response;
use http::request::Parts;
use http::uri::Authority;
use load_balancer::{Attempts, HttpVersion, PoolMember, Replay};
use tokio::net::TcpStream;

use super::backend_body::BackendBody;
use super::backend_connection::{Http2Connection, StreamPermit};
use super::client_pool;
use super::interim::InterimResponses;
use super::request_body::RequestBody;
use super::stream_timer::StreamTimer;
use crate::http::connection_pool::Scope;
use crate::http::lost_backend::LostBackendWatch;
use crate::port::Port;

/// A connection that accepts one request.
pub(super) enum Sender {
    Http1(TcpStream),
    Http2(StreamPermit),
}

/// The reason for which a request has no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SendError {
    /// The connection ended before it took a byte.
    Unsent,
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

/// Handles the events of an attempt before its final response.
pub(super) struct AttemptHandler<'a, 'r> {
    pub(super) port: &'a Port,
    pub(super) member: &'a Arc<PoolMember>,
    pub(super) attempts: &'a Attempts,
    pub(super) replay: Replay,
    pub(super) timer: &'a StreamTimer,
    pub(super) interim: Option<&'a mut InterimResponses<'r>>,
    pub(super) lost_backend: LostBackendWatch,
}

impl AttemptHandler<'_, '_> {
    pub(super) fn forward_interim(&mut self, response: Response<()>) {
        self.timer.restart();
        if let Some(interim) = &mut self.interim {
            interim.forward(response);
        }
    }

    /// Ready once the attempt is given up because the node of its backend is down.
    pub(super) fn poll_lost(
        &mut self,
        body: Option<&RequestBody>,
        context: &mut Context<'_>,
    ) -> Poll<SendError> {
        let can_retry = || {
            body.is_none_or(RequestBody::is_replayable) && self.attempts.would_retry(self.replay, self.member)
        };
        self.lost_backend.poll(self.member, self.port, can_retry, context).map(|()| SendError::Closed)
    }
}

impl Sender {
    /// Performs the handshake on a new connection. Returns `None` if that fails.
    pub(super) async fn handshake(
        scope: Scope,
        member: &Arc<PoolMember>,
        stream: TcpStream,
        http_version: HttpVersion,
    ) -> Option<Sender> {
        match http_version {
            HttpVersion::Http1 => Some(Sender::Http1(stream)),
            HttpVersion::Http2 => {
                let (connection, permit) = Http2Connection::handshake(stream).await?;
                member.set_http_version(HttpVersion::Http2);
                client_pool::share(scope, member, connection);
                Some(Sender::Http2(permit))
            }
        }
    }

    /// Sends a request, and waits for the head of its response. If that fails, the caller keeps the body.
    pub(super) async fn send(
        self,
        scope: Scope,
        parts: &Parts,
        host: &Authority,
        body: &mut Option<Box<RequestBody>>,
        handler: &mut AttemptHandler<'_, '_>,
    ) -> Result<Response<BackendBody>, SendError> {
        let stream = match self {
            Sender::Http1(stream) => stream,
            Sender::Http2(permit) => {
                return Ok(permit.send(parts, host, body, handler).await?.map(BackendBody::Http2));
            }
        };
        // An HTTP/1 backend cannot tell that it has not processed what it was sent.
        if let Some(body) = body.as_mut().filter(|_| handler.replay != Replay::Safe) {
            body.keep_only_first_frame();
        }
        let mut exchange = Exchange::new(stream, parts, host, body.take());
        let response = poll_fn(|context| {
            let polled = Pin::new(&mut exchange).poll(context);
            exchange.take_interim().into_iter().for_each(|interim| handler.forward_interim(interim));
            let Poll::Ready(result) = polled else {
                return handler.poll_lost(exchange.body().map(Box::as_ref), context).map(Err);
            };
            Poll::Ready(result.map_err(|error| match error {
                Error::RequestBody => SendError::Cancelled,
                Error::Closed if exchange.is_unsent() => SendError::Unsent,
                Error::Closed => SendError::Closed,
                Error::InvalidResponse(reason) => SendError::Invalid(reason),
            }))
        })
        .await;
        *body = exchange.into_body();
        Ok(response?.map(|download| BackendBody::http1(download, scope, handler.member)))
    }
}
