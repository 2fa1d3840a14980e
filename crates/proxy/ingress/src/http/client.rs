//! The connection of an HTTP client, from which requests are read.

use std::task::{Context, Poll, ready};

use http1::{ClientInfo, ProxyRole, Request, RequestError, read_request};
use router::forwarded::Trust;

use super::affinity::Affinity;
use crate::client_stream::ClientStream;
use crate::read_buffer;

/// The limit of a request head; nginx has the same.
const HEAD_BYTES_MAX: usize = 32 * 1024;
/// The preface of HTTP/2 with prior knowledge (RFC 9113 §3.4).
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The connection of an HTTP client.
pub(crate) struct ClientConnection {
    pub(crate) stream: ClientStream,
    pub(crate) parser: RequestParser,
    pub(crate) affinity: Affinity,
}

/// The parser's state of a client's connection.
pub(crate) struct RequestParser {
    /// Bytes that belong to no request yet, or to the body of the current one.
    pub(crate) buffered: Vec<u8>,
    pub(crate) caller: ClientInfo,
    /// The role in which the last request was read.
    pub(crate) role: ProxyRole,
    /// The client is known to speak HTTP/1.
    pub(crate) is_http1: bool,
}

/// The next event on a client's connection.
pub(crate) enum ClientEvent {
    /// A request, and its head as it is forwarded to a backend.
    Request(Request, Vec<u8>),
    /// The preface of HTTP/2; the bytes read so far are in `buffered`.
    Http2,
    /// The client closed the connection between two requests, or aborted it.
    Closed,
    /// An invalid or unsupported request.
    Invalid(RequestError),
}

impl ClientConnection {
    pub(crate) fn new(stream: ClientStream, caller: ClientInfo) -> ClientConnection {
        let parser = RequestParser { buffered: Vec::new(), caller, role: caller.role, is_http1: false };
        ClientConnection { stream, parser, affinity: Affinity::default() }
    }

    /// Returns a pipelined request that was already read.
    pub(crate) fn next_pipelined(&mut self, trust: &Trust) -> Option<ClientEvent> {
        if self.parser.buffered.is_empty() {
            return None;
        }
        let buffered = std::mem::take(&mut self.parser.buffered);
        self.parser.take(&buffered, trust)
    }

    /// Reads until there is an event; `on_begin` is called at the first bytes of an incomplete head.
    pub(crate) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
        trust: &Trust,
        mut on_begin: impl FnMut(),
    ) -> Poll<ClientEvent> {
        let ClientConnection { stream, parser, .. } = self;
        loop {
            let read = read_buffer::poll_read(stream, context, |_, bytes, _| {
                // Most heads are complete after one read, and are not copied.
                let buffered = std::mem::take(&mut parser.buffered);
                match (bytes.is_empty(), buffered.is_empty()) {
                    (true, _) => Some(ClientEvent::Closed),
                    (false, true) => parser.take(bytes, trust).or_else(|| {
                        on_begin();
                        None
                    }),
                    (false, false) => parser.take(&[&buffered, bytes].concat(), trust),
                }
            });
            match ready!(read) {
                Err(_) => return Poll::Ready(ClientEvent::Closed),
                Ok(Some(next)) => return Poll::Ready(next),
                Ok(None) => {}
            }
        }
    }
}

impl RequestParser {
    /// Parses a request and buffers the remaining bytes. Returns `None` if the head is incomplete.
    fn take(&mut self, bytes: &[u8], trust: &Trust) -> Option<ClientEvent> {
        if !self.is_http1 {
            if bytes.starts_with(PREFACE) {
                self.buffered = bytes.to_vec();
                return Some(ClientEvent::Http2);
            }
            if PREFACE.starts_with(bytes) {
                self.buffered = bytes.to_vec();
                return None;
            }
            self.is_http1 = true;
        }
        let mut head = Vec::with_capacity(bytes.len().min(HEAD_BYTES_MAX) + 256);
        self.role = trust.role_for(self.caller);
        match read_request(bytes, &ClientInfo { role: self.role, ..self.caller }, &mut head) {
            Ok(Some(request)) if request.head_bytes > HEAD_BYTES_MAX => {
                Some(ClientEvent::Invalid(RequestError::HeaderTooLong))
            }
            Ok(Some(request)) => {
                self.buffered = bytes[request.head_bytes..].to_vec();
                Some(ClientEvent::Request(request, head))
            }
            Ok(None) if bytes.len() > HEAD_BYTES_MAX => {
                Some(ClientEvent::Invalid(RequestError::HeaderTooLong))
            }
            Ok(None) => {
                self.buffered = bytes.to_vec();
                None
            }
            Err(refusal) => Some(ClientEvent::Invalid(refusal)),
        }
    }
}
