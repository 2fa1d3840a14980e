//! The stream of a request to a backend, with a buffer for retries.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use crate::splice::{FillResult, Pipe};
use http1::{Body, Consumed, Request};
use load_balancer::{RETRY_BODY_BYTES_MAX, Replay};
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;

use super::client::ClientConnection;
use crate::read_buffer::{self, ReadBudget};

/// A request that is being forwarded.
pub(crate) struct RequestStream {
    /// Bytes of the request; from the head on, as long as it `is_replayable`.
    buffer: Vec<u8>,
    /// The number of bytes in `buffer` that were sent.
    sent: usize,
    body: Body,
    replay: Replay,
    /// The size of `buffer` beyond which what was sent is discarded.
    whole_bytes_max: usize,
    /// The bytes by which a body of unknown length may still grow, with the lines of its chunks.
    allowed_bytes: u64,
    /// Used for long bodies.
    pipe: Option<Pipe>,
    has_no_pipe: bool,
}

/// The reason for which a request cannot be forwarded any further.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The client closed the connection.
    Client,
    /// The body is malformed.
    Malformed,
    /// The body is above the limit.
    TooLarge,
    /// The backend closed the connection or its read side.
    Server,
    /// The backend reset the connection without a FIN before.
    ServerReset,
}

impl Fault {
    fn of_write(error: &io::Error) -> Fault {
        if error.kind() == io::ErrorKind::BrokenPipe { Fault::Server } else { Fault::ServerReset }
    }
}

impl RequestStream {
    /// Creates a stream from a head, and from the part of the body that was read with it.
    pub(crate) fn new(
        head: Vec<u8>,
        request: &Request,
        rest: &mut Vec<u8>,
        body_limit_bytes: Option<u64>,
    ) -> (RequestStream, Result<(), Fault>) {
        let replay = Replay::of(request.is_idempotent, request.body.verbatim_bytes());
        // An HTTP/1 backend cannot tell that it has not processed what it was sent.
        let whole_bytes_max = if replay == Replay::Safe { head.len() + RETRY_BODY_BYTES_MAX } else { 0 };
        let mut request_stream = RequestStream {
            buffer: head,
            sent: 0,
            body: request.body,
            replay,
            whole_bytes_max,
            allowed_bytes: body_limit_bytes.unwrap_or(u64::MAX),
            pipe: None,
            has_no_pipe: false,
        };
        let result = request_stream.take_rest(rest);
        (request_stream, result)
    }

    /// Returns `true` if the whole request was read from the client.
    pub(crate) fn is_fully_read(&self) -> bool {
        self.body.is_done()
    }

    /// Returns `true` if the backend was sent all that was read, and the client has more to send.
    pub(crate) fn waits_for_client(&self) -> bool {
        !self.body.is_done()
            && self.sent == self.buffer.len()
            && crate::splice::pending_bytes(&self.pipe) == 0
    }

    /// Returns `true` if everything read so far can be sent to another backend.
    fn is_replayable(&self) -> bool {
        self.replay != Replay::Impossible
    }

    pub(crate) fn replay(&self) -> Replay {
        self.replay
    }

    /// Returns `true` if the backend was sent nothing.
    pub(crate) fn is_unsent(&self) -> bool {
        self.is_replayable() && self.sent == 0
    }

    /// Starts again from the beginning, for another backend.
    pub(crate) fn rewind(&mut self) {
        self.sent = 0;
    }

    /// Discards the retry buffer, as the backend has answered.
    pub(crate) fn discard_retry_buffer(&mut self) {
        self.replay = Replay::Impossible;
    }

    /// Sends as much as possible; ready once the backend has the whole request. Adds the bytes sent to `moved`.
    pub(crate) fn poll(
        &mut self,
        client: &mut ClientConnection,
        server: &mut TcpStream,
        context: &mut Context<'_>,
        moved: &mut usize,
    ) -> Poll<Result<(), Fault>> {
        let mut budget = ReadBudget::default();
        loop {
            while self.sent < self.buffer.len() {
                let written = Pin::new(&mut *server).poll_write(context, &self.buffer[self.sent..]);
                let bytes = ready!(written).map_err(|error| Fault::of_write(&error))?;
                self.sent += bytes;
                *moved += bytes;
            }
            if !self.is_replayable() && self.sent > 0 {
                self.buffer = Vec::new();
                self.sent = 0;
            }
            ready!(crate::splice::poll_drain(&mut self.pipe, server, context))
                .map_err(|error| Fault::of_write(&error))?;
            if self.body.is_done() {
                return Poll::Ready(Ok(()));
            }
            if !client.parser.buffered.is_empty() {
                self.take_rest(&mut client.parser.buffered)?;
                continue;
            }
            ready!(budget.poll(context));
            let ClientConnection { stream, parser, .. } = client;
            if let Some(stream) = stream.plain()
                && !self.has_no_pipe
                && self.body.verbatim_bytes() >= crate::splice::SPLICE_BYTES_MIN
                && self.replay != Replay::Safe
            {
                let limit = self.body.verbatim_bytes();
                match ready!(crate::splice::poll_fill(&mut self.pipe, stream, limit, context)) {
                    FillResult::Bytes(bytes) => {
                        self.replay = Replay::Impossible;
                        *moved += bytes;
                        self.body.advance(bytes as u64);
                    }
                    FillResult::Unsupported => self.has_no_pipe = true,
                    FillResult::Eof | FillResult::Broken => return Poll::Ready(Err(Fault::Client)),
                }
                continue;
            }
            let read = read_buffer::poll_read(stream, context, |_, bytes, context| {
                self.take_chunk(bytes, &mut parser.buffered, server, context, moved)
            });
            ready!(read).map_err(|_| Fault::Client)??;
        }
    }

    /// Consumes the part of the body that was read before.
    fn take_rest(&mut self, rest: &mut Vec<u8>) -> Result<(), Fault> {
        if rest.is_empty() || self.body.is_done() {
            return Ok(());
        }
        let passed = self.consume(rest)?;
        match passed {
            Consumed::Unchanged(bytes) => self.buffer.extend(rest.drain(..bytes)),
            Consumed::Rewritten(bytes) => drop(rest.drain(..bytes)),
        }
        Ok(())
    }

    /// Consumes the part of the body that was just read, and sends it at once if it is not kept for a retry.
    fn take_chunk(
        &mut self,
        bytes: &[u8],
        rest: &mut Vec<u8>,
        server: &mut TcpStream,
        context: &mut Context<'_>,
        moved: &mut usize,
    ) -> Result<(), Fault> {
        if bytes.is_empty() {
            return Err(Fault::Client);
        }
        if self.is_replayable() && self.buffer.len() + bytes.len() > self.whole_bytes_max {
            // All of the buffer was sent by now.
            self.replay = Replay::Impossible;
            self.buffer.clear();
            self.sent = 0;
        }
        let used = match self.consume(bytes)? {
            Consumed::Rewritten(used) => used,
            Consumed::Unchanged(used) => {
                let own = &bytes[..used];
                let written = if self.is_replayable() { 0 } else { write_now(server, context, own)? };
                *moved += written;
                self.buffer.extend_from_slice(&own[written..]);
                used
            }
        };
        rest.extend_from_slice(&bytes[used..]);
        Ok(())
    }

    fn consume(&mut self, bytes: &[u8]) -> Result<Consumed, Fault> {
        let consumed = self.body.consume(bytes, &mut self.buffer).map_err(|_| Fault::Malformed)?;
        let (Consumed::Unchanged(used) | Consumed::Rewritten(used)) = consumed;
        self.allowed_bytes = self.allowed_bytes.checked_sub(used as u64).ok_or(Fault::TooLarge)?;
        Ok(consumed)
    }
}

fn write_now(server: &mut TcpStream, context: &mut Context<'_>, bytes: &[u8]) -> Result<usize, Fault> {
    match Pin::new(server).poll_write(context, bytes) {
        Poll::Ready(Ok(written)) => Ok(written),
        Poll::Ready(Err(error)) => Err(Fault::of_write(&error)),
        Poll::Pending => Ok(0),
    }
}
