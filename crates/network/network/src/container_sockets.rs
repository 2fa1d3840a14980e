//! The TCP sockets of a container, as reported by the kernel: its listening ports for readiness, and the connections of
//! its clients for draining and autoscaling.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use netlink::tcp::{self, SocketState, TcpSocket};
use netlink::{Protocol, Socket};

use crate::Error;
use crate::namespace::{NamespaceHandle, run_inside};

/// The time that a new connection has for its first byte, in milliseconds.
const FIRST_BYTE_MS: u32 = 200;

/// The TCP sockets of a container. Keeps the container's network namespace alive.
#[derive(Debug)]
pub struct ContainerSockets {
    /// `None` if the container has no namespace.
    socket: Option<Arc<Socket>>,
}

impl ContainerSockets {
    /// Opens a socket in the namespace at `path`.
    pub(crate) fn open(path: &Path) -> Result<ContainerSockets, Error> {
        let Some(namespace) = NamespaceHandle::open(path)? else {
            return Ok(ContainerSockets { socket: None });
        };
        let socket = run_inside(&namespace, "open a socket in a container", || {
            Socket::open(Protocol::SockDiag).map_err(Error::kernel("open a socket in a container"))
        })?;
        Ok(ContainerSockets { socket: Some(Arc::new(socket)) })
    }

    /// Returns the number of connections on which a response may be unfinished.
    pub async fn in_flight(&self) -> Result<usize, Error> {
        let Some(socket) = self.socket.clone() else { return Ok(0) };
        let result = tokio::task::spawn_blocking(move || tcp::sockets(&socket)).await;
        let sockets = result.map_err(|_| Error::Thread { action: "list a container's connections" })?;
        Ok(in_flight(&sockets.map_err(Error::kernel("list a container's connections"))?))
    }

    /// Returns the established connections of clients. Blocks while the kernel scans those of the host.
    pub fn established(&self) -> Result<Vec<TcpSocket>, Error> {
        let Some(socket) = &self.socket else { return Ok(Vec::new()) };
        let sockets = tcp::sockets(socket).map_err(Error::kernel("list a container's connections"))?;
        Ok(inbound(&sockets).filter(|socket| socket.state == SocketState::Connected).copied().collect())
    }

    /// Returns the ports that accept connections from overlay networks, which use IPv4.
    pub fn listening_ports(&self) -> Result<BTreeSet<u16>, Error> {
        Ok(self.listening_sockets()?.0)
    }

    /// Returns these ports, and the addresses of the other listening sockets.
    pub fn listening_sockets(&self) -> Result<(BTreeSet<u16>, BTreeSet<SocketAddr>), Error> {
        let Some(socket) = &self.socket else { return Ok(Default::default()) };
        let listeners = tcp::listeners(socket).map_err(Error::kernel("list a container's ports"))?;
        let is_reachable = |listener: &&TcpSocket| match listener.local_address {
            IpAddr::V4(address) => !address.is_loopback(),
            IpAddr::V6(address) => address.is_unspecified() && !listener.is_ipv6_only,
        };
        let (reachable, others): (Vec<&TcpSocket>, Vec<_>) = listeners.iter().partition(is_reachable);
        let others =
            others.iter().map(|listener| SocketAddr::new(listener.local_address, listener.local_port));
        Ok((reachable.iter().map(|listener| listener.local_port).collect(), others.collect()))
    }
}

/// Returns the connections to listening ports, except those of the container to itself.
fn inbound(sockets: &[TcpSocket]) -> impl Iterator<Item = &TcpSocket> {
    let listening = sockets.iter().filter(|socket| socket.state == SocketState::Listening);
    let listening: BTreeSet<u16> = listening.map(|socket| socket.local_port).collect();
    sockets.iter().filter(move |socket| {
        let is_internal = socket.local_address.is_loopback() || socket.peer_address == socket.local_address;
        !is_internal && listening.contains(&socket.local_port)
    })
}

/// Returns the number of connections on which a response may be unfinished.
///
/// TCP does not tell a response that pauses from one that is complete, so a connection that was used counts until it is
/// closed. Proxies that parse HTTP know the difference, and close their idle connections to a task that drains.
fn in_flight(sockets: &[TcpSocket]) -> usize {
    let is_busy = |socket: &&TcpSocket| match socket.state {
        SocketState::Listening => false,
        SocketState::Connected => {
            socket.has_received_data || socket.has_sent_data || socket.last_received_ms < FIRST_BYTE_MS
        }
        SocketState::Closing => socket.send_queue_bytes > 1,
    };
    inbound(sockets).filter(is_busy).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn used_connections_of_clients_count_until_they_are_closed() {
        let unused = TcpSocket {
            state: SocketState::Connected,
            local_address: [10, 0, 0, 2].into(),
            local_port: 80,
            peer_address: [10, 0, 0, 3].into(),
            is_ipv6_only: false,
            send_queue_bytes: 0,
            has_received_data: false,
            has_sent_data: false,
            last_received_ms: 9_000,
        };
        let listener = TcpSocket { state: SocketState::Listening, ..unused };
        let used = TcpSocket { has_received_data: true, has_sent_data: true, ..unused };
        let closed = TcpSocket { state: SocketState::Closing, ..used };
        let cases = [
            ("never used", unused, 0),
            ("established just now", TcpSocket { last_received_ms: 10, ..unused }, 1),
            ("request without response", TcpSocket { has_sent_data: false, ..used }, 1),
            ("stream without request", TcpSocket { has_received_data: false, ..used }, 1),
            ("response that pauses", used, 1),
            ("outgoing", TcpSocket { local_port: 40_000, ..used }, 0),
            ("over loopback", TcpSocket { local_address: [127, 0, 0, 1].into(), ..used }, 0),
            ("to its own address", TcpSocket { peer_address: used.local_address, ..used }, 0),
            ("closed with unacknowledged data", TcpSocket { send_queue_bytes: 7, ..closed }, 1),
            ("closed with unacknowledged FIN", TcpSocket { send_queue_bytes: 1, ..closed }, 0),
        ];

        for (name, socket, expected) in cases {
            assert_eq!(in_flight(&[listener, socket]), expected, "{name}");
        }
    }
}
