//! Published ports of containers, and their reservation on the host. For the ports of services, `allocator` and
//! `scheduler` avoid conflicts before a node is chosen.

use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::time::{Duration, Instant};

use packet_filter::{Endpoint, PublishedPort};

use crate::{Error, Protocol, ipv6_proxy};

/// A published port: a port of this host that leads to a port of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// The host address; `0.0.0.0` means all addresses, also those of IPv6.
    pub host_ip: IpAddr,
    /// The host's port; 0 lets the kernel choose a free one.
    pub published: u16,
    /// The container's port.
    pub target: u16,
    pub protocol: Protocol,
}

impl HostPort {
    /// Describes a port as the packet filter redirects it.
    pub(crate) fn redirected(from: &PublishedPort, to: &Endpoint) -> HostPort {
        HostPort {
            host_ip: from.address.unwrap_or(Ipv4Addr::UNSPECIFIED).into(),
            published: from.port,
            target: to.port(),
            protocol: from.protocol,
        }
    }

    /// Returns the port as the packet filter redirects it over IPv4; `None` for a port on an IPv6 address.
    pub(crate) fn published(&self) -> Option<PublishedPort> {
        let IpAddr::V4(host_ip) = self.host_ip else { return None };
        let address = (!host_ip.is_unspecified()).then_some(host_ip);
        Some(PublishedPort { address, protocol: self.protocol, port: self.published })
    }

    /// Returns the redirection over IPv4 to a container with this address.
    pub(crate) fn redirect_to(&self, address: Ipv4Addr) -> Option<(PublishedPort, Endpoint)> {
        Some((self.published()?, Endpoint::new(address, self.target)))
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", SocketAddr::new(self.host_ip, self.published), self.protocol.name())
    }
}

/// The time for which binding a port in use is retried. A port may stay bound shortly after its release, as a
/// child process between fork and exec has copies of all descriptors.
const RETRY_TIMEOUT: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// A bound socket that reserves a published port, so that no other process on the host can take it.
///
/// The packet filter redirects packets before they reach the socket, so it never receives any. The exception
/// is TCP over IPv6 that the packet filter cannot redirect, which is served by a proxy.
#[derive(Debug)]
pub(crate) struct Reservation {
    socket: BoundSocket,
    pub(crate) target: u16,
    /// The TCP port on the IPv6 addresses on which it is published.
    pub(crate) ipv6_listener: Option<TcpListener>,
}

#[derive(Debug)]
enum BoundSocket {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

impl Reservation {
    /// Binds a port in the calling thread's namespace, or a free one for port 0.
    pub(crate) fn reserve(desired: &HostPort) -> Result<(Reservation, HostPort), Error> {
        let refused = |source: io::Error| {
            let port = desired.to_string();
            match source.kind() {
                io::ErrorKind::AddrInUse => Error::PortInUse { port, source },
                _ => Error::PortRefused { port, source },
            }
        };
        let end = Instant::now() + RETRY_TIMEOUT;
        let reservation = loop {
            match Reservation::bind(desired) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < end => {
                    std::thread::sleep(RETRY_INTERVAL);
                }
                result => break result.map_err(refused)?,
            }
        };
        let published = reservation.port().map_err(refused)?;
        Ok((reservation, HostPort { published, ..*desired }))
    }

    fn bind(desired: &HostPort) -> io::Result<Reservation> {
        let address = SocketAddr::new(desired.host_ip, desired.published);
        if desired.protocol == Protocol::Tcp && address.is_ipv6() {
            let listener = ipv6_proxy::listen(address)?;
            let socket = BoundSocket::Tcp(listener.try_clone()?);
            return Ok(Reservation { socket, target: desired.target, ipv6_listener: Some(listener) });
        }
        let socket = match desired.protocol {
            Protocol::Tcp => BoundSocket::Tcp(TcpListener::bind(address)?),
            Protocol::Udp => BoundSocket::Udp(UdpSocket::bind(address)?),
        };
        let mut reservation = Reservation { socket, target: desired.target, ipv6_listener: None };
        if desired.protocol == Protocol::Tcp && desired.host_ip.is_unspecified() {
            reservation.ipv6_listener = ipv6_proxy::bind(reservation.port()?)?;
        }
        Ok(reservation)
    }

    fn port(&self) -> io::Result<u16> {
        let address = match &self.socket {
            BoundSocket::Tcp(socket) => socket.local_addr(),
            BoundSocket::Udp(socket) => socket.local_addr(),
        };
        address.map(|address| address.port())
    }
}
