//! Bidirectional relay of bytes between a client and a backend, with half-close.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use crate::splice::{FillResult, Pipe};
use load_balancer::BackendGuard;
use tokio::io::AsyncWrite;
use tokio::net::TcpStream;
use tokio::task::yield_now;

use super::StatusReader;
use super::retry_safety::is_safe_to_retry;
use crate::connect::acknowledge;
use crate::final_write;
use crate::read_buffer::{self, ReadBudget};

/// The result of a relay.
#[derive(Debug)]
pub(crate) enum RelayEnd {
    /// Both directions were closed in order.
    Closed,
    /// A connection was aborted, so that the other side must not see a regular end.
    Aborted,
    /// The backend failed before its first byte, and the request may be retried on another.
    Retryable(RetryBuffer),
}

/// The bytes that a client sent before the first answer, to retry them on another backend.
#[derive(Debug)]
pub(crate) struct RetryBuffer {
    sent: Option<Vec<u8>>,
    limit: usize,
    /// The client had already closed its write side.
    client_closed: bool,
}

impl RetryBuffer {
    pub(crate) fn new(limit: usize) -> RetryBuffer {
        RetryBuffer { sent: Some(Vec::new()), limit, client_closed: false }
    }

    /// Returns a disabled buffer, for a connection on which a retry is no longer possible.
    pub(crate) fn disabled() -> RetryBuffer {
        RetryBuffer { sent: None, limit: 0, client_closed: false }
    }

    /// Returns `true` if the client has sent nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.sent.as_ref().is_some_and(Vec::is_empty)
    }

    fn note(&mut self, bytes: &[u8]) {
        if let Some(sent) = &mut self.sent {
            if sent.len() + bytes.len() <= self.limit {
                sent.extend_from_slice(bytes);
            } else {
                self.sent = None;
            }
        }
    }

    fn is_safe_to_retry(&self) -> bool {
        self.sent.as_deref().is_some_and(is_safe_to_retry)
    }
}

/// Bytes that were already read and are sent first.
#[derive(Debug, Default)]
pub(crate) struct BufferedData {
    pub(crate) to_backend: Vec<u8>,
    pub(crate) to_client: Vec<u8>,
}

/// One direction of a relay.
#[derive(Default)]
struct Direction {
    /// Bytes that were read; those from `written` on have not been written yet.
    pending: Vec<u8>,
    written: usize,
    /// Used for long streams.
    pipe: Option<Pipe>,
    /// The last read filled the whole buffer, so that more data is likely and `splice` pays.
    is_bulk: bool,
    is_eof: bool,
    is_shut: bool,
}

/// Bytes that went in one direction.
enum Transferred<'b> {
    Bytes(&'b [u8]),
    /// The number of bytes that stayed in the kernel.
    Spliced(usize),
}

impl Transferred<'_> {
    fn count(&self) -> usize {
        match self {
            Transferred::Bytes(bytes) => bytes.len(),
            Transferred::Spliced(bytes) => *bytes,
        }
    }

    /// Records bytes of the client.
    fn record_in(&self, counted: &BackendGuard, statuses: &mut StatusReader) {
        counted.count_in(self.count());
        if let Transferred::Bytes(bytes) = self
            && statuses.read_request(bytes).is_some()
        {
            counted.member().record_relayed_request();
        }
    }

    /// Records bytes of the backend.
    fn record_out(&self, counted: &BackendGuard, statuses: &mut StatusReader) {
        counted.count_out(self.count());
        if let Transferred::Bytes(bytes) = self
            && let Some(start) = statuses.read_response(bytes)
        {
            counted.member().record_relayed_response(start.source, start.status);
        }
    }
}

/// The side of a direction that failed.
enum Fault {
    Reading,
    Writing,
}

/// Relays until both directions have ended. Buffered data is sent first, then what an earlier backend left
/// unanswered.
pub(crate) async fn relay(
    client: &mut TcpStream,
    server: &mut TcpStream,
    buffered_data: BufferedData,
    opening: RetryBuffer,
    counted: &BackendGuard,
    statuses: &mut StatusReader,
) -> RelayEnd {
    let mut pending = buffered_data.to_backend;
    pending.extend_from_slice(opening.sent.as_deref().unwrap_or_default());
    // In some protocols the server speaks first, so that it must learn that the connection is established. In most
    // the client does; its first bytes carry the ACK and often arrive by the next turn of the event loop.
    let mut has_reported = !pending.is_empty();
    let mut next_turn = pin!(yield_now());
    let mut to_backend = Direction { pending, is_eof: opening.client_closed, ..Direction::default() };
    let mut to_client = Direction { pending: buffered_data.to_client, ..Direction::default() };
    let mut opening = Some(opening);
    let result = poll_fn(|context| {
        let first = to_backend.poll(client, server, context, |seen| {
            has_reported = true;
            seen.record_in(counted, statuses);
            match (seen, &mut opening) {
                (Transferred::Bytes(bytes), Some(opening)) => opening.note(bytes),
                // More than the retry buffer holds.
                (Transferred::Spliced(_), opening) => *opening = None,
                (Transferred::Bytes(_), None) => {}
            }
        });
        if let Poll::Ready(Err(fault)) = first {
            return Poll::Ready(Err(matches!(fault, Fault::Writing)));
        }
        let second = to_client.poll(server, client, context, |seen| {
            seen.record_out(counted, statuses);
            opening = None;
        });
        if let Poll::Ready(Err(fault)) = second {
            return Poll::Ready(Err(matches!(fault, Fault::Reading)));
        }
        if to_client.is_eof {
            // A regular end is an answer too, and it was already forwarded to the client.
            opening = None;
            // The end that follows that of the client says nothing: the request may have hung.
            if !to_backend.is_eof {
                Transferred::Bytes(&[]).record_out(counted, statuses);
            }
        }
        if !has_reported && next_turn.as_mut().poll(context).is_ready() {
            acknowledge(server);
            has_reported = true;
        }
        match (first.is_ready(), second.is_ready()) {
            // Both sockets are closed next, which implies the shutdown.
            (true, true) => return Poll::Ready(Ok(())),
            (true, false) => to_backend.shut(server, context),
            (false, true) => to_client.shut(client, context),
            (false, false) => {}
        }
        Poll::Pending
    });
    match result.await {
        Ok(()) => RelayEnd::Closed,
        Err(by_server) => match opening.filter(|opening| by_server && opening.is_safe_to_retry()) {
            Some(mut opening) => {
                opening.client_closed = to_backend.is_eof;
                RelayEnd::Retryable(opening)
            }
            None => RelayEnd::Aborted,
        },
    }
}

impl Direction {
    /// Moves as many bytes as possible. Ready at the end of the stream, once all were written.
    fn poll(
        &mut self,
        from: &mut TcpStream,
        to: &mut TcpStream,
        context: &mut Context<'_>,
        mut seen: impl FnMut(Transferred<'_>),
    ) -> Poll<Result<(), Fault>> {
        let mut budget = ReadBudget::default();
        loop {
            ready!(self.poll_flush(to, context)).map_err(|_| Fault::Writing)?;
            if self.is_eof {
                return Poll::Ready(Ok(()));
            }
            ready!(budget.poll(context));
            if self.is_bulk {
                ready!(self.poll_splice(from, context, &mut seen))?;
            } else {
                ready!(self.poll_copy(from, to, context, &mut seen))?;
            }
        }
    }

    /// Forwards the end of the stream (half-close).
    fn shut(&mut self, to: &mut TcpStream, context: &mut Context<'_>) {
        if !self.is_shut {
            // It never blocks, and an error means that the connection is gone already.
            let _ = Pin::new(to).poll_shutdown(context);
            self.is_shut = true;
        }
    }

    /// Writes pending bytes.
    fn poll_flush(&mut self, to: &mut TcpStream, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.pending.len() {
            let rest = &self.pending[self.written..];
            let written = ready!(Pin::new(&mut *to).poll_write(context, rest))?;
            self.written += written;
        }
        if !self.pending.is_empty() {
            self.pending = Vec::new();
            self.written = 0;
        }
        crate::splice::poll_drain(&mut self.pipe, to, context)
    }

    /// Fills the pipe. When no data is left, the next bytes are copied again.
    fn poll_splice(
        &mut self,
        from: &TcpStream,
        context: &mut Context<'_>,
        seen: &mut impl FnMut(Transferred<'_>),
    ) -> Poll<Result<(), Fault>> {
        match crate::splice::poll_fill(&mut self.pipe, from, u64::MAX, context) {
            Poll::Pending => {
                self.is_bulk = false;
                return Poll::Pending;
            }
            Poll::Ready(FillResult::Bytes(bytes)) => seen(Transferred::Spliced(bytes)),
            Poll::Ready(FillResult::Eof) => self.is_eof = true,
            Poll::Ready(FillResult::Unsupported) => self.is_bulk = false,
            Poll::Ready(FillResult::Broken) => return Poll::Ready(Err(Fault::Reading)),
        }
        Poll::Ready(Ok(()))
    }

    /// Reads into the shared buffer and writes as much as the other side takes; the rest becomes pending.
    fn poll_copy(
        &mut self,
        from: &mut TcpStream,
        to: &mut TcpStream,
        context: &mut Context<'_>,
        seen: &mut impl FnMut(Transferred<'_>),
    ) -> Poll<Result<(), Fault>> {
        let passed = read_buffer::poll_read(from, context, |from, bytes, context| {
            if bytes.is_empty() {
                self.is_eof = true;
                return Ok(());
            }
            seen(Transferred::Bytes(bytes));
            self.is_bulk = bytes.len() == read_buffer::READ_BUFFER_BYTES;
            let sent = match final_write::is_read_closed(from) {
                true => final_write::poll_write(to, context, bytes),
                false => Pin::new(to).poll_write(context, bytes),
            };
            let written = match sent {
                Poll::Ready(written) => written.map_err(|_| Fault::Writing)?,
                Poll::Pending => 0,
            };
            if written < bytes.len() {
                self.pending = bytes[written..].to_vec();
            }
            Ok(())
        });
        Poll::Ready(ready!(passed).unwrap_or(Err(Fault::Reading)))
    }
}
