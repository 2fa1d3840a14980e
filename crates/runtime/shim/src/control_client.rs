//! Connections to the shim's control socket.

use std::collections::VecDeque;
use std::io::{self, IoSliceMut, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;

use nix::cmsg_space;
use nix::errno::Errno;
use nix::poll::PollFlags;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg};

use crate::attached_client::is_retryable;
use crate::kernel;
use crate::protocol::{Message, Request};

/// Larger requests are refused, since a request is kept in memory until it is complete.
const REQUEST_BYTES_MAX: usize = 4 << 20;
const READ_BYTES: usize = 4096;

/// A connection from the daemon.
pub(crate) struct ControlClient {
    stream: UnixStream,
    /// The beginning of an incomplete request.
    partial: Vec<u8>,
    /// Descriptors received with requests (`SCM_RIGHTS`), which have not been used yet.
    passed: VecDeque<OwnedFd>,
    /// Messages that did not fit into the socket's send buffer.
    outbox: Vec<u8>,
    pub watches_log: bool,
    /// The log has grown while the write buffer was not empty.
    has_log_growth_pending: bool,
    pub is_disconnected: bool,
}

impl ControlClient {
    pub(crate) fn new(stream: UnixStream) -> io::Result<ControlClient> {
        stream.set_nonblocking(true)?;
        Ok(ControlClient {
            stream,
            partial: Vec::new(),
            passed: VecDeque::new(),
            outbox: Vec::new(),
            watches_log: false,
            has_log_growth_pending: false,
            is_disconnected: false,
        })
    }

    pub(crate) fn interest(&self) -> PollFlags {
        let mut flags = PollFlags::POLLIN;
        flags.set(PollFlags::POLLOUT, !self.outbox.is_empty());
        flags
    }

    /// Sends a message without blocking: a client that does not read must not stop the container.
    pub(crate) fn send(&mut self, message: &Message) {
        if serde_json::to_writer(&mut self.outbox, message).is_err() {
            self.is_disconnected = true;
        }
        self.outbox.push(b'\n');
        self.flush();
    }

    /// Reports that the log has grown. Several such events become one while the client does not read.
    pub(crate) fn notify_log_growth(&mut self) {
        if self.outbox.is_empty() {
            self.send(&Message::LogGrew);
        } else {
            self.has_log_growth_pending = true;
        }
    }

    /// Writes buffered messages until the socket would block.
    pub(crate) fn flush(&mut self) {
        while !self.outbox.is_empty() {
            match self.stream.write(&self.outbox) {
                Ok(sent) => drop(self.outbox.drain(..sent)),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if is_retryable(&error) => return,
                Err(_) => return self.is_disconnected = true,
            }
        }
        self.outbox = Vec::new();
        if std::mem::take(&mut self.has_log_growth_pending) {
            self.send(&Message::LogGrew);
        }
    }

    /// Reads from the socket and returns the complete requests.
    pub(crate) fn read_requests(&mut self) -> Vec<Result<Request, serde_json::Error>> {
        while !self.is_disconnected {
            match self.receive() {
                Ok(0) => self.is_disconnected = true,
                Ok(_) if self.partial.len() > REQUEST_BYTES_MAX => self.is_disconnected = true,
                Ok(_) | Err(Errno::EINTR) => {}
                Err(Errno::EAGAIN) => break,
                Err(_) => self.is_disconnected = true,
            }
        }
        let mut requests = Vec::new();
        while let Some(end) = self.partial.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.partial.drain(..=end).collect();
            requests.push(serde_json::from_slice(&line));
        }
        self.partial.shrink_to_fit();
        requests
    }

    /// Returns the next stream that was passed with a request.
    pub(crate) fn take_passed(&mut self) -> Option<UnixStream> {
        self.passed.pop_front().map(UnixStream::from)
    }

    fn receive(&mut self) -> nix::Result<usize> {
        let mut bytes = [0u8; READ_BYTES];
        let mut space = cmsg_space!([RawFd; 4]);
        let mut parts = [IoSliceMut::new(&mut bytes)];
        let flags = MsgFlags::MSG_CMSG_CLOEXEC;
        let message = recvmsg::<()>(self.stream.as_raw_fd(), &mut parts, Some(&mut space), flags)?;
        for control in message.cmsgs()? {
            if let ControlMessageOwned::ScmRights(fds) = control {
                // SAFETY: the kernel has just returned these new descriptors, which nothing else owns.
                self.passed.extend(fds.into_iter().map(|fd| unsafe { kernel::inherited(fd) }));
            }
        }
        let length = message.bytes;
        self.partial.extend_from_slice(&bytes[..length]);
        Ok(length)
    }
}

impl AsFd for ControlClient {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}
