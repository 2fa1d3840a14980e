//! Local replies: responses that the proxy sends itself, and the lingering close after them.

use std::time::Duration;

use futures_util::FutureExt;
use http::StatusCode;
use http1::RequestError;
use load_balancer::{Rejection, RequestFault};
use router::{AdmittedRequest, Fields, Reply};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::client_stream::ClientStream;
use crate::connect::ConnectError;
use crate::port::Port;

/// The limit for writing a local reply, and for the lingering close.
const LINGERING_TIMEOUT: Duration = Duration::from_secs(2);
/// The limit of bytes that are read and discarded before the connection is closed.
const LINGERING_BYTES_MAX: usize = 1024 * 1024;

/// The reason for which a request is answered by the proxy itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProxyError {
    Refused(RequestError),
    /// The body of the request is malformed.
    BadBody,
    /// The body is above the limit of the route.
    BodyTooLarge,
    /// The head of the request did not arrive in time.
    RequestTimeout,
    /// The client has stopped sending the body.
    BodyTimeout,
    NoBackend,
    QueueFull,
    QueueTimeout,
    /// No backend accepted a connection.
    Unreachable,
    /// A backend accepted the request and closed the connection.
    BackendClosed,
    /// Backends refused the HTTP/2 stream again and again.
    BackendRefused,
    /// A backend sent a response that cannot be forwarded.
    BadResponse(&'static str),
    /// No backend answered in time.
    BackendTimeout,
}

/// The further use of the client's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Persistence {
    KeepAlive,
    Close,
}

impl ProxyError {
    /// Returns the error of a request that gets no further backend after this error.
    pub(crate) fn after(self, rejection: Rejection) -> ProxyError {
        match rejection {
            // The request may have been processed, which 503 would deny.
            _ if self == ProxyError::BackendClosed => self,
            Rejection::NoBackend => self,
            Rejection::QueueFull => ProxyError::QueueFull,
            Rejection::QueueTimeout => ProxyError::QueueTimeout,
        }
    }

    /// Returns the error of a request that could not connect after this error.
    pub(crate) fn after_connect(self, error: ConnectError) -> ProxyError {
        match error {
            _ if self == ProxyError::BackendClosed => self,
            ConnectError::TimedOut => ProxyError::BackendTimeout,
            ConnectError::Refused | ConnectError::Busy => ProxyError::Unreachable,
        }
    }

    pub(crate) fn status(self) -> u16 {
        match self {
            ProxyError::Refused(refusal) => refusal.status(),
            ProxyError::BadBody => 400,
            ProxyError::BodyTooLarge => 413,
            ProxyError::RequestTimeout | ProxyError::BodyTimeout => 408,
            ProxyError::NoBackend | ProxyError::QueueFull | ProxyError::QueueTimeout => 503,
            ProxyError::Unreachable
            | ProxyError::BackendClosed
            | ProxyError::BackendRefused
            | ProxyError::BadResponse(_) => 502,
            ProxyError::BackendTimeout => 504,
        }
    }

    /// Returns the fault of the replicas; `None` if the client is the cause, or if there is no replica.
    pub(crate) fn fault(self) -> Option<RequestFault> {
        match self {
            ProxyError::Refused(_)
            | ProxyError::BadBody
            | ProxyError::BodyTooLarge
            | ProxyError::RequestTimeout
            | ProxyError::BodyTimeout
            | ProxyError::NoBackend => None,
            ProxyError::QueueFull => Some(RequestFault::QueueFull),
            ProxyError::QueueTimeout => Some(RequestFault::QueueTimeout),
            ProxyError::Unreachable | ProxyError::BackendRefused => Some(RequestFault::Refused),
            ProxyError::BackendClosed => Some(RequestFault::Closed),
            ProxyError::BadResponse(_) => Some(RequestFault::NotHttp),
            ProxyError::BackendTimeout => Some(RequestFault::TimedOut),
        }
    }

    /// Returns the reply, with the headers that the route gives its responses.
    pub(crate) fn reply_on(self, route: Option<&AdmittedRequest<Port>>) -> Reply {
        let mut reply = self.into();
        if let Some(route) = route {
            route.filter_reply(&mut reply);
        }
        reply
    }

    fn text(self) -> String {
        match self {
            ProxyError::Refused(refusal) => format!("{refusal}\n"),
            ProxyError::BadBody => "malformed chunked body\n".to_owned(),
            ProxyError::BodyTooLarge => String::from_utf8_lossy(&Reply::body_too_large().body).into_owned(),
            ProxyError::RequestTimeout => "the request header did not arrive in time\n".to_owned(),
            ProxyError::BodyTimeout => "the request body did not arrive in time\n".to_owned(),
            ProxyError::NoBackend => "no replica of the service is ready\n".to_owned(),
            ProxyError::QueueFull => "too many requests wait for a replica of the service\n".to_owned(),
            ProxyError::QueueTimeout => "no replica of the service became available in time\n".to_owned(),
            ProxyError::Unreachable => "no replica of the service accepts connections\n".to_owned(),
            ProxyError::BackendClosed => "the replica closed the connection before it answered\n".to_owned(),
            ProxyError::BackendRefused => "the replica refused the request\n".to_owned(),
            ProxyError::BadResponse(reason) => format!("the replica sent an invalid response: {reason}\n"),
            ProxyError::BackendTimeout => "the replica did not answer in time\n".to_owned(),
        }
    }
}

impl From<ProxyError> for Reply {
    fn from(error: ProxyError) -> Reply {
        let reply = Reply::new(error.status(), error.text());
        let is_overload = matches!(error, ProxyError::QueueFull | ProxyError::QueueTimeout);
        if is_overload { reply.with_field("Retry-After", "1") } else { reply }
    }
}

/// Encodes a response; without its body for a HEAD request.
fn encode(reply: &Reply, is_head: bool, then: Persistence) -> Vec<u8> {
    let Reply { status, fields, body } = reply;
    let reason =
        StatusCode::from_u16(*status).ok().and_then(|status| status.canonical_reason()).unwrap_or("Error");
    let mut encoded = format!("HTTP/1.1 {status} {reason}\r\n\r\n").into_bytes();
    let mut head = http1::Head::new(&mut encoded, 0);
    head.append_all(fields);
    head.append("Content-Length", body.len().to_string().as_bytes());
    if then == Persistence::Close {
        head.append("Connection", b"close");
    }
    encoded.extend_from_slice(if is_head { &[] } else { body });
    encoded
}

/// Sends a local reply. Returns the further use of the connection.
pub(crate) async fn send_local_reply(
    client: &mut ClientStream,
    reply: &Reply,
    is_head: bool,
    then: Persistence,
) -> Persistence {
    let send = async {
        client.write_all(&encode(reply, is_head, then)).await?;
        client.flush().await
    };
    match timeout(LINGERING_TIMEOUT, send).await {
        Ok(Ok(())) => then,
        Ok(Err(_)) | Err(_) => Persistence::Close,
    }
}

/// Ends the stream to a client. This sends the last write, which the kernel holds back until the FIN: closing alone would
/// reset a connection with unread data, and lose that write.
pub(crate) async fn close(client: &mut ClientStream) {
    // Only TLS has to write for it, and hardly ever has to wait. An error means that the connection is gone.
    if client.shutdown().now_or_never().is_none() {
        let _ = Box::pin(timeout(LINGERING_TIMEOUT, client.shutdown())).await;
    }
}

/// Closes a connection on which the client may still be sending (lingering close). Data that arrives at a closed
/// socket causes a reset, and the client's kernel then discards the response if it was not read yet.
pub(crate) async fn lingering_close(client: &mut ClientStream) {
    let discard_rest = async {
        client.shutdown().await?;
        let (mut buffer, mut left) = ([0; 4096], LINGERING_BYTES_MAX);
        loop {
            let bytes = client.read(&mut buffer).await?;
            if bytes == 0 || bytes > left {
                return std::io::Result::Ok(());
            }
            left -= bytes;
        }
    };
    // The connection is closed after this in any case.
    let _ = timeout(LINGERING_TIMEOUT, discard_rest).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_reply_states_the_error_and_connection_persistence() {
        let answer = encode(&ProxyError::NoBackend.into(), false, Persistence::KeepAlive);
        let head = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 35\r\n\r\n";
        assert_eq!(String::from_utf8(answer).unwrap(), format!("{head}no replica of the service is ready\n"));
        let answer =
            String::from_utf8(encode(&ProxyError::BackendTimeout.into(), true, Persistence::Close)).unwrap();
        assert!(answer.starts_with("HTTP/1.1 504 Gateway Timeout\r\n"), "{answer}");
        assert!(answer.ends_with("\r\nConnection: close\r\n\r\n"), "{answer}");
    }
}
