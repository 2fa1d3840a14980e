//! Local replies: responses that the proxy sends itself, and the lingering close after them.

use std::time::Duration;

use http1::RequestError;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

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
    /// The head of the request did not arrive in time.
    RequestTimeout,
    NoBackend,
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
    pub(crate) fn status(self) -> u16 {
        match self {
            ProxyError::Refused(refusal) => refusal.status(),
            ProxyError::BadBody => 400,
            ProxyError::RequestTimeout => 408,
            ProxyError::NoBackend => 503,
            ProxyError::Unreachable
            | ProxyError::BackendClosed
            | ProxyError::BackendRefused
            | ProxyError::BadResponse(_) => 502,
            ProxyError::BackendTimeout => 504,
        }
    }

    fn reason(self) -> &'static str {
        match self.status() {
            400 => "Bad Request",
            408 => "Request Timeout",
            431 => "Request Header Fields Too Large",
            501 => "Not Implemented",
            502 => "Bad Gateway",
            503 => "Service Unavailable",
            504 => "Gateway Timeout",
            505 => "HTTP Version Not Supported",
            _ => "Error",
        }
    }

    pub(crate) fn text(self) -> String {
        match self {
            ProxyError::Refused(refusal) => format!("{refusal}\n"),
            ProxyError::BadBody => "malformed chunked body\n".to_owned(),
            ProxyError::RequestTimeout => "the request header did not arrive in time\n".to_owned(),
            ProxyError::NoBackend => "no replica of the service is ready\n".to_owned(),
            ProxyError::Unreachable => "no replica of the service accepts connections\n".to_owned(),
            ProxyError::BackendClosed => "the replica closed the connection before it answered\n".to_owned(),
            ProxyError::BackendRefused => "the replica refused the request\n".to_owned(),
            ProxyError::BadResponse(reason) => format!("the replica sent an invalid response: {reason}\n"),
            ProxyError::BackendTimeout => "the replica did not answer in time\n".to_owned(),
        }
    }

    /// Encodes the response; without its body for a HEAD request.
    fn write(self, is_head: bool, then: Persistence) -> Vec<u8> {
        let text = self.text();
        let connection = match then {
            Persistence::KeepAlive => "",
            Persistence::Close => "Connection: close\r\n",
        };
        let (status, reason, length) = (self.status(), self.reason(), text.len());
        let body = if is_head { "" } else { &text };
        format!(
            "HTTP/1.1 {status} {reason}\r\nContent-Type: text/plain; charset=utf-8\r\n\
             Content-Length: {length}\r\n{connection}\r\n{body}"
        )
        .into_bytes()
    }
}

/// Sends a local reply. Returns the further use of the connection.
pub(crate) async fn send_local_reply(
    client: &mut TcpStream,
    problem: ProxyError,
    is_head: bool,
    then: Persistence,
) -> Persistence {
    let answer = problem.write(is_head, then);
    match timeout(LINGERING_TIMEOUT, client.write_all(&answer)).await {
        Ok(Ok(())) => then,
        Ok(Err(_)) | Err(_) => Persistence::Close,
    }
}

/// Closes a connection on which the client may still be sending (lingering close). Data that arrives at a closed
/// socket causes a reset, and the client's kernel then discards the response if it was not read yet.
pub(crate) async fn lingering_close(client: &mut TcpStream) {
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
    fn answer_says_what_is_wrong_and_what_happens_next() {
        let answer = ProxyError::NoBackend.write(false, Persistence::KeepAlive);
        let head = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 35\r\n\r\n";
        assert_eq!(String::from_utf8(answer).unwrap(), format!("{head}no replica of the service is ready\n"));
        let answer = String::from_utf8(ProxyError::BackendTimeout.write(true, Persistence::Close)).unwrap();
        assert!(answer.starts_with("HTTP/1.1 504 Gateway Timeout\r\n"), "{answer}");
        assert!(answer.ends_with("\r\nConnection: close\r\n\r\n"), "{answer}");
    }
}
