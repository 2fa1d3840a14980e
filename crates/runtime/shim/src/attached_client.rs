//! A client that is attached to the standard streams of a process.
//!
//! Without a terminal, output is multiplexed as in Docker's attach API: each frame has a header of eight bytes with
//! the number of the stream, three zeros and the length. With a terminal, output is a raw byte stream. Input is
//! always raw.

use std::io::{self, IoSlice, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;

use nix::poll::PollFlags;
use nix::sys::socket::{setsockopt, sockopt};

use crate::{LogStream, Streams};

/// The size of the send buffer. If a client does not read and its buffer is full, the process blocks (backpressure).
const BUFFER_BYTES: usize = 1 << 20;
/// The size of the send buffer after the process has exited: room for the contents of its pipes, and the last read of
/// each.
const LAST_BUFFER_BYTES: usize = 16 << 20;
/// The size of a write after the process has exited. Much smaller writes take more kernel memory than they contain
/// data.
const LAST_PIECE_BYTES: usize = 128 << 10;

/// A connection to an attached client.
pub(crate) struct AttachedClient {
    stream: UnixStream,
    streams: Streams,
    is_framed: bool,
    /// The rest of a frame that did not fit into the send buffer.
    pending: Vec<u8>,
    /// The client has closed its sending side (half-close).
    has_ended_input: bool,
    /// The client receives nothing more; input that it has sent before can still be read.
    has_hung_up: bool,
    is_broken: bool,
}

impl AttachedClient {
    pub(crate) fn new(stream: UnixStream, streams: Streams, is_framed: bool) -> io::Result<AttachedClient> {
        stream.set_nonblocking(true)?;
        buffer(&stream, BUFFER_BYTES);
        Ok(AttachedClient {
            stream,
            streams,
            is_framed,
            pending: Vec::new(),
            has_ended_input: false,
            has_hung_up: false,
            is_broken: false,
        })
    }

    pub(crate) fn writes_input(&self) -> bool {
        self.streams.stdin
    }

    pub(crate) fn reads(&self, kind: LogStream) -> bool {
        let is_attached = match kind {
            LogStream::Stdout => self.streams.stdout,
            LogStream::Stderr => self.streams.stderr,
        };
        is_attached && !self.has_hung_up
    }

    /// Returns `true` if the client sends no further input.
    pub(crate) fn has_ended_input(&self) -> bool {
        self.has_ended_input || self.is_broken
    }

    /// Returns `true` if the client has disconnected and all its input has been read.
    pub(crate) fn is_disconnected(&self) -> bool {
        self.is_broken || self.has_hung_up && self.has_ended_input
    }

    /// Returns `true` if no further output can be sent before the client reads.
    pub(crate) fn is_full(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the events to poll for in addition to a hang-up; `None` if the descriptor need not be polled.
    pub(crate) fn interest(&self, may_write: bool) -> Option<PollFlags> {
        let mut flags = PollFlags::empty();
        flags.set(PollFlags::POLLIN, !self.has_ended_input && (may_write || !self.streams.stdin));
        flags.set(PollFlags::POLLOUT, self.is_full());
        // Polling would otherwise return the same hang-up forever.
        (!self.has_hung_up || !flags.is_empty()).then_some(flags)
    }

    /// Records that the client receives nothing more.
    pub(crate) fn hang_up(&mut self) {
        self.has_hung_up = true;
        self.pending = Vec::new();
    }

    /// Sends output, after all pending data.
    pub(crate) fn send_output(&mut self, kind: LogStream, bytes: &[u8]) {
        let number = match kind {
            LogStream::Stdout => 1,
            LogStream::Stderr => 2,
        };
        let length = u32::try_from(bytes.len()).expect("output is not longer than the read buffer");
        let mut header = [number, 0, 0, 0, 0, 0, 0, 0];
        header[4..].copy_from_slice(&length.to_be_bytes());
        let header = if self.is_framed { &header[..] } else { &[] };
        if self.is_full() {
            return self.pending.extend(header.iter().chain(bytes));
        }
        let sent = match self.stream.write_vectored(&[IoSlice::new(header), IoSlice::new(bytes)]) {
            Ok(sent) => sent,
            Err(error) if is_retryable(&error) => 0,
            Err(_) => return self.is_broken = true,
        };
        self.pending.extend(header.iter().chain(bytes).skip(sent));
    }

    /// Sends pending data until the socket would block.
    pub(crate) fn flush(&mut self) {
        while !self.pending.is_empty() {
            let length = self.pending.len().min(LAST_PIECE_BYTES);
            match self.stream.write(&self.pending[..length]) {
                Ok(sent) => drop(self.pending.drain(..sent)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if is_retryable(&error) => return,
                Err(_) => return self.is_broken = true,
            }
        }
        self.pending = Vec::new();
    }

    /// Reads input; returns `None` if none is available.
    pub(crate) fn read_input(&mut self, bytes: &mut [u8]) -> Option<usize> {
        match self.stream.read(bytes) {
            Ok(0) => self.has_ended_input = true,
            Ok(length) => return Some(length),
            Err(error) if is_retryable(&error) => {}
            Err(_) => self.is_broken = true,
        }
        None
    }

    /// Enlarges the send buffer for all remaining output, so that the shim need not wait for a slow client.
    pub(crate) fn enlarge_buffer(&mut self) {
        buffer(&self.stream, LAST_BUFFER_BYTES);
        self.flush();
    }
}

impl AsFd for AttachedClient {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

/// Sets the size of the send buffer. The kernel doubles the value, to account for its own overhead.
fn buffer(stream: &UnixStream, bytes: usize) {
    let half = bytes / 2;
    if setsockopt(stream, sockopt::SndBufForce, &half).is_err() {
        // Without privileges the buffer is smaller, and backpressure begins earlier.
        let _ = setsockopt(stream, sockopt::SndBuf, &half);
    }
}

pub(crate) fn is_retryable(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)
}
