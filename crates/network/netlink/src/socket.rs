//! A netlink socket that sends many requests in one system call and matches answers by sequence number.

use std::cell::Cell;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Mutex;

use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, recv, send, setsockopt, socket,
    sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};

use crate::reader::Messages;

const NLMSG_ERROR: u16 = 2;
const NLMSG_DONE: u16 = 3;
/// The receive timeout in seconds. The kernel answers immediately; a longer silence is a bug, and an error is
/// better than a blocked thread.
const ANSWER_SECONDS_MAX: i64 = 20;
/// The receive buffer of one call; the kernel sends at most 32 KiB at a time during a dump.
const RECEIVE_BYTES: usize = 64 * 1024;
/// The socket's buffer size: the acknowledgements of a large batch arrive before the first is read.
const SOCKET_BUFFER_BYTES: usize = 8 << 20;

thread_local! {
    static SPARE_BUFFER: Cell<Option<Vec<u8>>> = const { Cell::new(None) };
}

/// A receive buffer that its thread uses again, since most answers are far shorter than what a new one has to clear.
struct ReceiveBuffer(Vec<u8>);

impl ReceiveBuffer {
    fn take() -> Self {
        Self(SPARE_BUFFER.take().unwrap_or_else(|| vec![0; RECEIVE_BYTES]))
    }
}

impl Drop for ReceiveBuffer {
    fn drop(&mut self) {
        SPARE_BUFFER.set(Some(std::mem::take(&mut self.0)));
    }
}

/// A netlink protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// rtnetlink: links, addresses, routes and neighbours.
    Route,
    /// Netfilter: nftables and conntrack.
    Netfilter,
    /// sock_diag(7): the sockets of a namespace.
    SockDiag,
    /// Generic netlink: WireGuard.
    Generic,
    /// XFRM: IPsec policies.
    Xfrm,
}

/// Opens a non-blocking socket in the calling thread's network namespace, and joins the multicast groups of a mask.
pub(crate) fn subscribe(protocol: SockProtocol, groups: u32) -> io::Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let fd = socket(AddressFamily::Netlink, SockType::Raw, flags, protocol)?;
    nix::sys::socket::bind(fd.as_raw_fd(), &NetlinkAddr::new(0, groups))?;
    Ok(fd)
}

/// A netlink socket; it stays in the network namespace it was opened in, whichever thread uses it.
#[derive(Debug)]
pub struct Socket {
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    fd: OwnedFd,
    next_sequence: u32,
}

impl Socket {
    /// Opens a socket in the calling thread's network namespace.
    pub fn open(protocol: Protocol) -> io::Result<Socket> {
        let protocol = match protocol {
            Protocol::Route => SockProtocol::NetlinkRoute,
            Protocol::Netfilter => SockProtocol::NetlinkNetFilter,
            Protocol::SockDiag => SockProtocol::NetlinkSockDiag,
            Protocol::Generic => SockProtocol::NetlinkGeneric,
            // nix has no name for `NETLINK_XFRM`, which has the same number.
            Protocol::Xfrm => SockProtocol::Tcp,
        };
        let fd = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)?;
        nix::sys::socket::bind(fd.as_raw_fd(), &NetlinkAddr::new(0, 0))?;
        setsockopt(&fd, sockopt::SndBufForce, &SOCKET_BUFFER_BYTES)?;
        setsockopt(&fd, sockopt::RcvBufForce, &SOCKET_BUFFER_BYTES)?;
        setsockopt(&fd, sockopt::ReceiveTimeout, &TimeVal::seconds(ANSWER_SECONDS_MAX))?;
        Ok(Socket { inner: Mutex::new(Inner { fd, next_sequence: 1 }) })
    }

    /// Sends requests and reads their acknowledgements.
    ///
    /// `build` encodes the requests, numbered from the given sequence number. `answered` gets the position of
    /// each request and its error, if any; reading ends when it returns `true`.
    pub(crate) fn exchange(
        &self,
        requests: usize,
        build: impl FnOnce(u32) -> Vec<u8>,
        mut answered: impl FnMut(usize, Option<io::Error>) -> bool,
    ) -> io::Result<()> {
        let mut inner = self.lock();
        let first = inner.start(requests);
        let bytes = build(first);
        inner.send(&bytes)?;
        let mut buffer = ReceiveBuffer::take();
        loop {
            let length = inner.receive(&mut buffer.0)?;
            for message in Messages::new(&buffer.0[..length]) {
                // An earlier exchange that ended at its first error may have left answers unread.
                let position = message.sequence.wrapping_sub(first) as usize;
                if message.kind != NLMSG_ERROR || position >= requests {
                    continue;
                }
                if answered(position, message.errno()) {
                    return Ok(());
                }
            }
        }
    }

    /// Sends a dump request and passes each object (message type, payload) to `entry`.
    pub(crate) fn list(
        &self,
        build: impl FnOnce(u32) -> Vec<u8>,
        mut entry: impl FnMut(u16, &[u8]),
    ) -> io::Result<()> {
        let mut inner = self.lock();
        let sequence = inner.start(1);
        let bytes = build(sequence);
        inner.send(&bytes)?;
        let mut buffer = ReceiveBuffer::take();
        loop {
            let length = inner.receive(&mut buffer.0)?;
            for message in Messages::new(&buffer.0[..length]) {
                if message.sequence != sequence {
                    continue;
                }
                match message.kind {
                    NLMSG_DONE => return Ok(()),
                    NLMSG_ERROR => return message.errno().map_or(Ok(()), Err),
                    kind => entry(kind, message.payload),
                }
            }
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        // The sequence number and the descriptor stay valid after a panic.
        self.inner.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

impl Inner {
    fn start(&mut self, requests: usize) -> u32 {
        let first = self.next_sequence;
        self.next_sequence = first.wrapping_add(requests as u32);
        first
    }

    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        send(self.fd.as_raw_fd(), bytes, MsgFlags::empty())?;
        Ok(())
    }

    fn receive(&self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match recv(self.fd.as_raw_fd(), buffer, MsgFlags::empty()) {
                Ok(length) => return Ok(length),
                Err(nix::errno::Errno::EINTR) => {}
                Err(nix::errno::Errno::EAGAIN) => {
                    return Err(io::Error::new(io::ErrorKind::TimedOut, "the kernel did not answer"));
                }
                Err(errno) => return Err(errno.into()),
            }
        }
    }
}
