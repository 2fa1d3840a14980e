//! The UDP socket, with segmentation offload (GSO) and receive offload (GRO).

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, BorrowedFd};

use nix::errno::Errno;
use nix::sys::socket::{setsockopt, sockopt};
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use rustix::net::sockopt::{
    Ipv4PathMtuDiscovery, Ipv6PathMtuDiscovery, set_ip_mtu_discover, set_ipv6_mtu_discover,
};
use socket2::{Domain, Type};

/// The number of messages that one system call receives. With GRO, each has up to 64 datagrams.
const RECEIVE_BATCH: usize = 8;
const MESSAGE_BYTES: usize = 1 << 16;
pub(crate) const RECEIVE_BUFFER_BYTES: usize = RECEIVE_BATCH * MESSAGE_BYTES;
/// The limits of the kernel for one message with GSO.
const SEGMENTS_MAX: usize = 64;
const PAYLOAD_BYTES_MAX: usize = 65_507;
/// The default of 208 KiB holds three messages, and overflows whenever the process waits for a CPU.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;

/// The addresses of the datagrams of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub remote: SocketAddr,
    /// The address that the peer has sent to. Its NAT drops answers from any other.
    pub local: Option<IpAddr>,
}

impl From<SocketAddr> for Endpoint {
    fn from(remote: SocketAddr) -> Self {
        Self { remote, local: None }
    }
}

/// A socket for both IP versions that does not block.
pub(crate) struct Socket {
    socket: socket2::Socket,
    state: UdpSocketState,
}

impl Socket {
    pub fn bind(port: u16) -> io::Result<Self> {
        let (socket, address) = match socket2::Socket::new(Domain::IPV6, Type::DGRAM, None) {
            Ok(socket) => {
                socket.set_only_v6(false)?;
                (socket, IpAddr::from(Ipv6Addr::UNSPECIFIED))
            }
            Err(error) if error.raw_os_error() == Some(Errno::EAFNOSUPPORT as i32) => {
                (socket2::Socket::new(Domain::IPV4, Type::DGRAM, None)?, Ipv4Addr::UNSPECIFIED.into())
            }
            Err(error) => return Err(error),
        };
        socket.bind(&SocketAddr::new(address, port).into())?;
        let state = UdpSocketState::new((&socket).into())?;
        // `quinn_udp` forbids fragmentation, which the kernel's WireGuard allows. Its timestamps would cost time for
        // every packet of the host.
        set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::DONT)?;
        if address.is_ipv6() {
            set_ipv6_mtu_discover(&socket, Ipv6PathMtuDiscovery::WANT)?;
            setsockopt(&socket, sockopt::Ipv6DontFrag, &false)?;
        }
        setsockopt(&socket, sockopt::ReceiveTimestampns, &false)?;
        // Root of a user namespace cannot exceed the limits of the host.
        setsockopt(&socket, sockopt::RcvBufForce, &SOCKET_BUFFER_BYTES)
            .or_else(|_| socket.set_recv_buffer_size(SOCKET_BUFFER_BYTES))?;
        setsockopt(&socket, sockopt::SndBufForce, &SOCKET_BUFFER_BYTES)
            .or_else(|_| socket.set_send_buffer_size(SOCKET_BUFFER_BYTES))?;
        Ok(Self { socket, state })
    }

    /// Calls `handle` for each datagram of one batch. The buffer has [`RECEIVE_BUFFER_BYTES`].
    pub fn receive(&self, buffer: &mut [u8], mut handle: impl FnMut(Endpoint, &[u8])) {
        let mut chunks = buffer.chunks_mut(MESSAGE_BYTES);
        let mut messages: [_; RECEIVE_BATCH] =
            std::array::from_fn(|_| IoSliceMut::new(chunks.next().unwrap_or_default()));
        let mut headers = [RecvMeta::default(); RECEIVE_BATCH];
        // An unconnected socket has no lasting errors.
        let count = self.state.recv((&self.socket).into(), &mut messages, &mut headers).unwrap_or(0);
        for (message, header) in messages.iter().zip(&headers).take(count) {
            let mut remote = header.addr;
            remote.set_ip(remote.ip().to_canonical());
            let from = Endpoint { remote, local: header.dst_ip.map(|address| address.to_canonical()) };
            message[..header.len].chunks(header.stride.max(1)).for_each(|datagram| handle(from, datagram));
        }
    }

    fn send(&self, to: Endpoint, contents: &[u8], segment_size: Option<usize>) -> io::Result<()> {
        let transmit =
            Transmit { destination: to.remote, ecn: None, contents, segment_size, src_ip: to.local };
        self.state.try_send((&self.socket).into(), &transmit)
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

/// Collects consecutive datagrams of one size and destination, to send them in one system call.
pub(crate) struct Sender<'a> {
    socket: &'a Socket,
    /// The destination of the collected datagrams, and the size of all but the last.
    batch: Option<(Endpoint, usize)>,
    bytes: Vec<u8>,
}

impl<'a> Sender<'a> {
    pub fn new(socket: &'a Socket) -> Self {
        Self { socket, batch: None, bytes: Vec::new() }
    }

    /// Adds a datagram, which is not empty.
    pub fn push(&mut self, to: Endpoint, datagram: &[u8]) {
        let fits = self.batch.is_some_and(|(destination, size)| {
            destination == to
                && datagram.len() <= size
                && self.bytes.len().is_multiple_of(size)
                && self.bytes.len() + datagram.len() <= PAYLOAD_BYTES_MAX.min(SEGMENTS_MAX * size)
        });
        if !fits {
            self.flush();
            self.batch = Some((to, datagram.len()));
        }
        self.bytes.extend_from_slice(datagram);
    }

    /// Sends the collected datagrams, and drops those that cannot be sent.
    pub fn flush(&mut self) {
        let Some((to, size)) = self.batch.take() else { return };
        let is_refused =
            |result: io::Result<()>| result.is_err_and(|error| error.kind() != io::ErrorKind::WouldBlock);
        // GSO is refused for datagrams above the MTU, and by older kernels for links without checksum offload.
        if self.bytes.len() == size || is_refused(self.socket.send(to, &self.bytes, Some(size))) {
            for datagram in self.bytes.chunks(size) {
                // The host may have lost the local address.
                if is_refused(self.socket.send(to, datagram, None)) && to.local.is_some() {
                    let _dropped = self.socket.send(to.remote.into(), datagram, None);
                }
            }
        }
        self.bytes.clear();
    }
}
