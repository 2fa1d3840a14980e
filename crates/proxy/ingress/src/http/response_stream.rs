//! The stream of a response to the client.

use std::io::IoSlice;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use crate::splice::{FillResult, Pipe};
use http1::{Body, Consumed, Head, Response, ResponseContext, ResponseError, Version, read_response};
use router::{AdmittedRequest, Gzip};
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;

use crate::client_stream::ClientStream;
use crate::port::Port;
use crate::read_buffer::{self, ReadBudget};

/// Bodies up to this size are copied behind their head: one plain write costs less than a vectored one.
const COALESCED_BYTES_MAX: usize = 8 * 1024;

/// Capacity for the fields that the proxy adds.
const ADDED_BYTES: usize = 64;

const MALFORMED_BODY: Fault = Fault::Bad("malformed chunked body");

/// What determines how a response is forwarded.
pub(super) struct ResponseOptions<'r> {
    pub(super) context: ResponseContext,
    /// The route of the request, if the port has routes.
    pub(super) route: Option<&'r AdmittedRequest<Port>>,
    /// The task for the sticky cookie.
    pub(super) task: &'r str,
    /// A write has received the backend's reset. The kernel reports that only once, so that reads find an ordinary end.
    pub(super) is_reset: bool,
    /// A response with status 404 is discarded, since another version is asked.
    pub(super) repeats_not_found: bool,
}

/// A response that is being forwarded.
pub(crate) struct ResponseStream {
    /// Bytes for the client; those from `written` on have not been written yet.
    out: Vec<u8>,
    written: usize,
    /// An incomplete head, or bytes after the end of the response.
    rest: Vec<u8>,
    /// The client was sent `100 Continue`. Some clients send their body for each.
    has_continued: bool,
    response: Option<Response>,
    body: Body,
    /// Set if the body is compressed, and sent in chunks.
    gzip: Option<Box<Gzip>>,
    /// Used for long bodies.
    pipe: Option<Pipe>,
    has_no_pipe: bool,
    /// The last poll ended in a write to the client.
    is_writing: bool,
}

/// The reason for which a response cannot be forwarded any further.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The client closed the connection.
    Client,
    /// The backend closed the connection early.
    Server,
    /// The response is malformed.
    Bad(&'static str),
    /// The response has status 404, and was discarded.
    NotFound,
}

impl ResponseStream {
    pub(crate) fn new() -> ResponseStream {
        let (out, rest) = (Vec::new(), Vec::new());
        let (response, body) = (None, Body::empty());
        ResponseStream {
            out,
            written: 0,
            rest,
            has_continued: false,
            response,
            body,
            gzip: None,
            pipe: None,
            has_no_pipe: false,
            is_writing: false,
        }
    }

    /// Discards an incomplete head, before another backend is asked.
    pub(crate) fn rewind(&mut self) {
        self.rest.clear();
    }

    /// Returns the head of the final response, once it was received.
    pub(crate) fn response(&self) -> Option<&Response> {
        self.response.as_ref()
    }

    /// Returns `true` if the client was sent anything.
    pub(crate) fn has_sent_to_client(&self) -> bool {
        self.response.is_some() || self.written > 0 || !self.out.is_empty()
    }

    /// Returns the number of bytes that wait for the client to read, without those in the buffer of TLS. `None` if the
    /// client has taken all.
    pub(crate) fn backlog(&self) -> Option<usize> {
        self.is_writing.then(|| self.out.len() - self.written + crate::splice::pending_bytes(&self.pipe))
    }

    /// Returns the bytes that the backend sent after the response.
    pub(crate) fn into_rest(self) -> Vec<u8> {
        self.rest
    }

    /// Receives and forwards as much as possible; ready once the client has the whole response. Adds the bytes
    /// received to `moved`.
    pub(super) fn poll(
        &mut self,
        server: &mut TcpStream,
        client: &mut ClientStream,
        context: &mut Context<'_>,
        reply: &ResponseOptions<'_>,
        moved: &mut usize,
    ) -> Poll<Result<(), Fault>> {
        let mut budget = ReadBudget::default();
        loop {
            self.is_writing = true;
            while self.written < self.out.len() {
                let left = &self.out[self.written..];
                let written = match self.is_last_write() {
                    true => client.poll_write_last(context, left),
                    false => Pin::new(&mut *client).poll_write(context, left),
                };
                self.written += ready!(written).map_err(|_| Fault::Client)?;
            }
            if self.written > 0 {
                self.out = Vec::new();
                self.written = 0;
            }
            ready!(Pin::new(&mut *client).poll_flush(context)).map_err(|_| Fault::Client)?;
            ready!(crate::splice::poll_drain(&mut self.pipe, client.socket(), context))
                .map_err(|_| Fault::Client)?;
            self.is_writing = false;
            if self.response.is_some() && self.body.is_done() {
                return Poll::Ready(Ok(()));
            }
            ready!(budget.poll(context));
            let can_splice = !self.has_no_pipe && self.gzip.is_none() && client.plain().is_some();
            if can_splice && self.body.verbatim_bytes() >= crate::splice::SPLICE_BYTES_MIN {
                let limit = self.body.verbatim_bytes();
                match ready!(crate::splice::poll_fill(&mut self.pipe, server, limit, context)) {
                    FillResult::Bytes(bytes) => {
                        *moved += bytes;
                        self.body.advance(bytes as u64);
                    }
                    FillResult::Eof => self.take_end(reply)?,
                    FillResult::Unsupported => self.has_no_pipe = true,
                    FillResult::Broken => return Poll::Ready(Err(Fault::Server)),
                }
                continue;
            }
            let read = read_buffer::poll_read(server, context, |_, bytes, context| {
                *moved += bytes.len();
                self.take(bytes, client, context, reply)
            });
            ready!(read).map_err(|_| Fault::Server)??;
        }
    }

    /// Returns `true` if the response was received completely and the client's connection is closed after it.
    fn is_last_write(&self) -> bool {
        let is_last = |response: &Response| !response.keeps_client && !response.is_upgrade();
        self.body.is_done() && self.response.as_ref().is_some_and(is_last)
    }

    /// Consumes bytes that were read; an empty slice means the end of the stream.
    fn take(
        &mut self,
        bytes: &[u8],
        client: &mut ClientStream,
        context: &mut Context<'_>,
        reply: &ResponseOptions<'_>,
    ) -> Result<(), Fault> {
        if bytes.is_empty() {
            return self.take_end(reply);
        }
        if self.response.is_some() {
            return self.take_body(bytes, client, context);
        }
        let buffered = std::mem::take(&mut self.rest);
        if buffered.is_empty() {
            self.take_heads(bytes, client, context, reply)
        } else {
            self.take_heads(&[&buffered, bytes].concat(), client, context, reply)
        }
    }

    /// Parses the heads of interim responses and of the final one, and forwards the beginning of its body.
    fn take_heads(
        &mut self,
        mut bytes: &[u8],
        client: &mut ClientStream,
        context: &mut Context<'_>,
        reply: &ResponseOptions<'_>,
    ) -> Result<(), Fault> {
        self.out.reserve(bytes.len().min(COALESCED_BYTES_MAX) + ADDED_BYTES);
        while !bytes.is_empty() {
            let before = self.out.len();
            let read = read_response(bytes, &reply.context, &mut self.out);
            let Some(response) = read.map_err(|ResponseError(reason)| Fault::Bad(reason))? else {
                self.out.truncate(before);
                if bytes.len() > http1::RESPONSE_HEAD_BYTES_MAX {
                    return Err(Fault::Bad("header too long"));
                }
                self.rest = bytes.to_vec();
                return Ok(());
            };
            if response.head_bytes > http1::RESPONSE_HEAD_BYTES_MAX {
                self.out.truncate(before);
                return Err(Fault::Bad("header too long"));
            }
            if response.status == 404 && reply.repeats_not_found {
                self.out.truncate(before);
                return Err(Fault::NotFound);
            }
            bytes = &bytes[response.head_bytes..];
            if !response.is_interim() {
                self.response = Some(response);
                self.body = response.body;
                self.filter_head(before, response.status, reply);
                return self.take_body(bytes, client, context);
            }
            let is_repeated = response.status == 100 && std::mem::replace(&mut self.has_continued, true);
            // A client of HTTP/1.0 does not know interim responses.
            if is_repeated || reply.context.version == Version::Http10 {
                self.out.truncate(before);
            }
        }
        Ok(())
    }

    /// Applies the route to the head that begins at `start`.
    fn filter_head(&mut self, start: usize, status: u16, options: &ResponseOptions<'_>) {
        let mut head = Head::new(&mut self.out, start);
        self.gzip = options.route.and_then(|route| {
            super::route_outcome::record_redirect_loop(route, status, &head);
            route.filter_response(status, &mut head, options.task)
        });
        if self.gzip.is_some() {
            head.remove("transfer-encoding");
            head.append("Transfer-Encoding", b"chunked");
            self.body = self.body.decoded();
        }
    }

    /// Consumes a part of a body that is compressed.
    fn compress(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        let Some(gzip) = &mut self.gzip else { return Ok(()) };
        let mut decoded = Vec::new();
        let (used, data) = match self.body.consume(bytes, &mut decoded).map_err(|_| MALFORMED_BODY)? {
            Consumed::Unchanged(used) => (used, &bytes[..used]),
            Consumed::Rewritten(used) => (used, &decoded[..]),
        };
        self.rest.extend_from_slice(&bytes[used..]);
        let chunk = if self.body.is_done() { gzip.finish(data) } else { gzip.compress(data) };
        if !chunk.is_empty() {
            self.out.extend([format!("{:x}\r\n", chunk.len()).as_bytes(), &chunk, b"\r\n"].concat());
        }
        if self.body.is_done() {
            self.out.extend_from_slice(b"0\r\n\r\n");
        }
        Ok(())
    }

    /// Consumes a part of the body, and writes it at once together with the head, as far as the client takes it.
    fn take_body(
        &mut self,
        bytes: &[u8],
        client: &mut ClientStream,
        context: &mut Context<'_>,
    ) -> Result<(), Fault> {
        if self.gzip.is_some() {
            return self.compress(bytes);
        }
        let passed = self.body.consume(bytes, &mut self.out);
        let (used, own) = match passed.map_err(|_| MALFORMED_BODY)? {
            Consumed::Unchanged(used) => (used, &bytes[..used]),
            Consumed::Rewritten(used) => (used, &[][..]),
        };
        self.rest.extend_from_slice(&bytes[used..]);
        if !self.out.is_empty() && own.len() <= COALESCED_BYTES_MAX {
            self.out.extend_from_slice(own);
            // The caller writes it.
            return Ok(());
        }
        let both = [IoSlice::new(&self.out), IoSlice::new(own)];
        let client = Pin::new(client);
        let written = match self.out.is_empty() {
            true => client.poll_write(context, own),
            false => client.poll_write_vectored(context, &both),
        };
        let written = match written {
            Poll::Ready(written) => written.map_err(|_| Fault::Client)?,
            Poll::Pending => 0,
        };
        if written < self.out.len() + own.len() {
            self.out.extend_from_slice(own);
            self.written = written;
        } else {
            self.out = Vec::new();
        }
        Ok(())
    }

    /// Handles the end of the backend's connection, which is regular only for a close-delimited body.
    fn take_end(&mut self, options: &ResponseOptions<'_>) -> Result<(), Fault> {
        if options.is_reset {
            return Err(Fault::Server);
        }
        if self.response.is_some() && self.body.is_close_delimited() {
            self.body = Body::empty();
            return self.compress(&[]);
        }
        Err(Fault::Server)
    }
}
