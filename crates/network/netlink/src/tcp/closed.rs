//! The notifications of sock_diag(7) about destroyed TCP sockets, which carry their final counters.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, SockProtocol, recv};

use super::TcpSocket;
use crate::reader::Messages;
use crate::socket;

/// The mask of `SKNLGRP_INET_TCP_DESTROY` and `SKNLGRP_INET6_TCP_DESTROY`.
const GROUPS: u32 = 0b101;
/// More notifications than the default buffer of a socket holds.
const READS_MAX: usize = 1024;

/// A subscription to the TCP sockets that are closed in a network namespace.
#[derive(Debug)]
pub struct ClosedSockets(OwnedFd);

impl ClosedSockets {
    /// Subscribes in the calling thread's network namespace.
    pub fn subscribe() -> io::Result<Self> {
        socket::subscribe(SockProtocol::NetlinkSockDiag, GROUPS).map(Self)
    }

    /// Returns the sockets that were closed since the last call, and whether the kernel has dropped some. It keeps the
    /// first hundred or so.
    pub fn take(&self) -> io::Result<(Vec<TcpSocket>, bool)> {
        let (mut found, mut has_dropped, mut buffer) = (Vec::new(), false, [0; 4096]);
        for _ in 0..READS_MAX {
            match recv(self.0.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
                Ok(length) => found.extend(
                    Messages::new(&buffer[..length]).filter_map(|message| super::read(message.payload)),
                ),
                Err(Errno::ENOBUFS) => has_dropped = true,
                Err(Errno::EINTR) => {}
                Err(Errno::EAGAIN) => break,
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok((found, has_dropped))
    }
}
