//! Batched UDP I/O: `recvmmsg`, and segmentation offload in both directions (GRO and GSO).

use std::cell::RefCell;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use nix::sys::socket::{setsockopt, sockopt};
use quinn_udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSockRef, UdpSocketState};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// The largest buffer that GRO fills with datagrams of one flow.
const BUFFER_BYTES: usize = 64 * 1024;

thread_local! {
    /// The receive buffers of a worker thread. The kernel allocates only those pages that are written.
    static BUFFERS: RefCell<Vec<Box<[u8]>>> =
        RefCell::new((0..BATCH_SIZE).map(|_| vec![0; BUFFER_BYTES].into_boxed_slice()).collect());
}

/// A UDP socket and the offload features of the kernel.
pub(crate) struct BatchedSocket {
    socket: UdpSocket,
    offload: Arc<UdpSocketState>,
}

/// Datagrams from one sender: `stride` bytes each, except for the last, which may be shorter.
#[derive(Clone, Copy)]
pub(crate) struct DatagramBatch<'b> {
    pub(crate) from: SocketAddr,
    /// The local address that they were sent to.
    pub(crate) to: Option<IpAddr>,
    pub(crate) bytes: &'b [u8],
    pub(crate) stride: usize,
}

/// Detects the offload features of the kernel. The result is valid for all sockets.
pub(crate) fn detect_offload() -> io::Result<Arc<UdpSocketState>> {
    // On a separate socket, as the detection also sets options that forbid IP fragmentation.
    let socket = std::net::UdpSocket::bind((std::net::Ipv4Addr::LOCALHOST, 0))?;
    Ok(Arc::new(UdpSocketState::new(UdpSockRef::from(&socket))?))
}

impl BatchedSocket {
    /// Registers a socket with the current runtime.
    pub(crate) fn new(
        socket: std::net::UdpSocket,
        offload: Arc<UdpSocketState>,
    ) -> io::Result<BatchedSocket> {
        socket.set_nonblocking(true)?;
        // Without GRO, each datagram is received separately.
        let _ = setsockopt(&socket, sockopt::UdpGroSegment, &true);
        Ok(BatchedSocket { socket: UdpSocket::from_std(socket)?, offload })
    }

    /// Enables `IP_PKTINFO`, which reports the local address that a datagram was sent to.
    pub(crate) fn enable_pktinfo(&self) -> io::Result<()> {
        match self.socket.local_addr()? {
            SocketAddr::V4(_) => setsockopt(&self.socket, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(&self.socket, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
        Ok(())
    }

    /// Waits for datagrams and passes them to `take`, grouped by sender.
    pub(crate) async fn receive(&self, mut take: impl FnMut(DatagramBatch<'_>)) -> io::Result<()> {
        // An ICMP error is reported as an error event alone, without anything to read.
        let ready = self.socket.ready(Interest::READABLE | Interest::ERROR).await?;
        // One interest at a time, as tokio clears the readiness of the given interest only.
        let interest = if ready.is_readable() { Interest::READABLE } else { Interest::ERROR };
        BUFFERS.with_borrow_mut(|buffers| {
            let mut metas = [RecvMeta::default(); BATCH_SIZE];
            let mut slices = buffers.iter_mut().map(|buffer| IoSliceMut::new(buffer));
            let mut slices: [IoSliceMut<'_>; BATCH_SIZE] =
                std::array::from_fn(|_| slices.next().unwrap_or(IoSliceMut::new(&mut [])));
            let count = self.socket.try_io(interest, || {
                self.offload.recv(UdpSockRef::from(&self.socket), &mut slices, &mut metas)
            });
            let count = match count {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
                other => other?,
            };
            for (meta, buffer) in metas.iter().zip(buffers.iter()).take(count) {
                let bytes = &buffer[..meta.len];
                take(DatagramBatch { from: meta.addr, to: meta.dst_ip, bytes, stride: meta.stride.max(1) });
            }
            Ok(())
        })
    }

    /// Sends datagrams of `stride` bytes each from a local address. If the socket's buffer is full, they are dropped,
    /// as on any network.
    pub(crate) fn send(
        &self,
        to: SocketAddr,
        from: Option<IpAddr>,
        bytes: &[u8],
        stride: usize,
    ) -> io::Result<()> {
        if bytes.len() > stride {
            let at_once = self.offload.max_gso_segments().saturating_mul(stride);
            if at_once >= bytes.len() && self.send_once(to, from, bytes, Some(stride)).is_ok() {
                return Ok(());
            }
            // GSO fails if a segment exceeds the path MTU; a single datagram may be fragmented.
            return bytes.chunks(stride).try_for_each(|one| self.send_once(to, from, one, None));
        }
        self.send_once(to, from, bytes, None)
    }

    fn send_once(
        &self,
        destination: SocketAddr,
        src_ip: Option<IpAddr>,
        contents: &[u8],
        segment_size: Option<usize>,
    ) -> io::Result<()> {
        let transmit = Transmit { destination, ecn: None, contents, segment_size, src_ip };
        match self.offload.try_send(UdpSockRef::from(&self.socket), &transmit) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            other => other,
        }
    }
}
