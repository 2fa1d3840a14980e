//! Opens the listening sockets of a published port.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, Protocol, Socket, TcpKeepalive, Type};

use crate::Transport;
use crate::port::PortKey;

/// The accept backlog; the kernel caps it at `net.core.somaxconn`.
const BACKLOG: i32 = 4096;
/// The idle time before TCP keepalive probes, which detect clients that vanished.
const KEEPALIVE: Duration = Duration::from_secs(300);

/// The listening socket of a port on one worker.
#[derive(Debug)]
pub(crate) enum Listener {
    Tcp(std::net::TcpListener),
    Udp(std::net::UdpSocket),
}

impl Listener {
    /// Wraps a socket that already listens.
    pub(crate) fn of(transport: Transport, socket: OwnedFd) -> Listener {
        match transport {
            Transport::Tcp => Listener::Tcp(socket.into()),
            Transport::Udp => Listener::Udp(socket.into()),
        }
    }

    /// Duplicates the descriptor.
    pub(crate) fn copy(&self) -> io::Result<OwnedFd> {
        match self {
            Listener::Tcp(listener) => Ok(listener.try_clone()?.into()),
            Listener::Udp(socket) => Ok(socket.try_clone()?.into()),
        }
    }
}

/// Returns `true` if the sockets listen on exactly these addresses, or on all if there are none.
pub(crate) fn are_bound_to(listeners: &[Listener], host_ips: &BTreeSet<IpAddr>) -> bool {
    let bound = listeners.iter().map(|listener| match listener {
        Listener::Tcp(listener) => listener.local_addr(),
        Listener::Udp(socket) => socket.local_addr(),
    });
    let bound: io::Result<BTreeSet<IpAddr>> = bound.map(|address| Ok(address?.ip())).collect();
    bound.is_ok_and(|bound| {
        if host_ips.is_empty() { bound.iter().all(IpAddr::is_unspecified) } else { bound == *host_ips }
    })
}

/// Opens `count` sockets that share a port (`SO_REUSEPORT`) for each address in turn. Without addresses, they are for all
/// IPv4 and IPv6 addresses of this host.
///
/// The kernel spreads clients over them, so that each worker has a listener of its own.
pub(crate) fn listen(
    (port, transport): PortKey,
    host_ips: &BTreeSet<IpAddr>,
    count: usize,
) -> io::Result<Vec<Listener>> {
    let mut listeners = Vec::new();
    for address in host_ips.iter().copied().chain(host_ips.is_empty().then(wildcard)) {
        listeners.extend(listen_on(SocketAddr::new(address, port), transport, count)?);
    }
    Ok(listeners)
}

fn listen_on(address: SocketAddr, transport: Transport, count: usize) -> io::Result<Vec<Listener>> {
    // With `SO_REUSEPORT` the port would also be shared with foreign sockets that have the option; a plain bind fails
    // then.
    let probe = socket(address, transport)?;
    probe.bind(&address.into())?;
    drop(probe);
    (0..count).map(|_| listener(transport, address)).collect()
}

/// Returns the wildcard address: dual-stack, or IPv4 if the kernel has no IPv6.
fn wildcard() -> IpAddr {
    if Socket::new(Domain::IPV6, Type::STREAM, None).is_ok() {
        Ipv6Addr::UNSPECIFIED.into()
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    }
}

fn socket(address: SocketAddr, transport: Transport) -> io::Result<Socket> {
    let domain = Domain::for_address(address);
    let socket = match transport {
        Transport::Tcp => Socket::new(domain, Type::STREAM, Some(Protocol::TCP))?,
        Transport::Udp => Socket::new(domain, Type::DGRAM, Some(Protocol::UDP))?,
    };
    if !address.ip().is_unspecified() {
        // The address may be that of another node, or appear later, as that of a VPN does.
        setsockopt(&socket, sockopt::IpFreebind, &true)?;
    } else if domain == Domain::IPV6 {
        socket.set_only_v6(false)?;
    }
    if transport == Transport::Tcp {
        // Connections of a former listener may be in TIME_WAIT.
        socket.set_reuse_address(true)?;
    }
    Ok(socket)
}

fn listener(transport: Transport, address: SocketAddr) -> io::Result<Listener> {
    let socket = socket(address, transport)?;
    socket.set_reuse_port(true)?;
    socket.set_nonblocking(true)?;
    if transport == Transport::Udp {
        socket.bind(&address.into())?;
        return Ok(Listener::Udp(socket.into()));
    }
    // Accepted connections inherit these options, which saves a system call each.
    socket.set_tcp_nodelay(true)?;
    socket.set_keepalive(true)?;
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE))?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(Listener::Tcp(socket.into()))
}
