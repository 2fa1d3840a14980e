//! The TCP sockets of a container, as reported by the kernel: its listening ports for readiness, and the connections of
//! its clients for draining and autoscaling.

mod datagrams;
pub(crate) mod refusals;
pub(crate) mod responses;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use netlink::tcp::{self, SocketState, TcpSocket};
use netlink::{Protocol, Socket};

use crate::namespace::{NamespaceHandle, run_inside};
use crate::{Error, ProcessList, quickack};

/// The time for which the first request of a new connection is awaited.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_millis(200);

/// The state in which a used connection has no request in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrainedWhen {
    /// It is closed. This is exact, but a pool keeps its connections open.
    Closed,
    /// Its last request has a response, and no data has followed for this time. TCP does not tell this from a response
    /// that pauses.
    IdleFor(Duration),
}

/// The connections of clients, by the inodes of their sockets. The inode is 0 if no process has the socket.
#[derive(Debug, Default)]
pub struct Activity {
    pub busy: Vec<u64>,
    /// Only sockets that have an inode.
    pub idle: BTreeSet<u64>,
}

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

    /// Returns the connections with a request in flight, and those without one. `rule` gets the client's address and the
    /// local port.
    pub async fn activity(
        &self,
        processes: ProcessList,
        rule: impl Fn(IpAddr, u16) -> DrainedWhen,
    ) -> Result<Activity, Error> {
        let Some(socket) = self.socket.clone() else { return Ok(Activity::default()) };
        let result = tokio::task::spawn_blocking(move || tcp::sockets(&socket)).await;
        let sockets = result.map_err(|_| Error::Thread { action: "list a container's connections" })?;
        let sockets = sockets.map_err(Error::kernel("list a container's connections"))?;
        let rule = |socket: &TcpSocket| rule(socket.peer_address, socket.local_port);
        let (busy, others): (Vec<&TcpSocket>, Vec<_>) =
            inbound(&sockets).partition(|socket| is_busy(socket, rule(socket)));
        let undecided = others.iter().filter(|socket| has_equal_timestamps(socket));
        let undecided = undecided.map(|socket| socket.inode).collect();
        let unanswered =
            tokio::task::spawn_blocking(move || quickack::enabled_sockets(&processes, &undecided)).await;
        let unanswered = unanswered.map_err(|_| Error::Thread { action: "read a container's sockets" })?;
        let others = others.iter().map(|socket| socket.inode);
        Ok(Activity {
            idle: others.filter(|inode| *inode != 0 && !unanswered.contains(inode)).collect(),
            busy: busy.iter().map(|socket| socket.inode).chain(unanswered).collect(),
        })
    }

    /// Returns the established connections of clients. Blocks while the kernel scans those of the host.
    pub fn established(&self) -> Result<Vec<TcpSocket>, Error> {
        let Some(socket) = &self.socket else { return Ok(Vec::new()) };
        let sockets = tcp::sockets(socket).map_err(Error::kernel("list a container's connections"))?;
        Ok(inbound(&sockets).filter(|socket| socket.state == SocketState::Connected).copied().collect())
    }

    /// Returns the ports that accept connections from overlay networks, which use IPv4.
    pub fn listening_ports(&self) -> Result<BTreeSet<u16>, Error> {
        Ok(self.listening_sockets()?.reachable_ports)
    }

    pub fn listening_sockets(&self) -> Result<ListeningSockets, Error> {
        let Some(socket) = &self.socket else { return Ok(Default::default()) };
        let listeners = tcp::listeners(socket).map_err(Error::kernel("list a container's ports"))?;
        let is_reachable = |listener: &&TcpSocket| match listener.local_address {
            IpAddr::V4(address) => !address.is_loopback(),
            IpAddr::V6(address) => address.is_unspecified() && !listener.is_ipv6_only,
        };
        let (reachable, others): (Vec<&TcpSocket>, Vec<_>) = listeners.iter().partition(is_reachable);
        let others =
            others.iter().map(|listener| SocketAddr::new(listener.local_address, listener.local_port));
        Ok(ListeningSockets {
            reachable_ports: reachable.iter().map(|listener| listener.local_port).collect(),
            other_addresses: others.collect(),
            // The receive queue of a listening socket counts connections.
            accept_queue_length: reachable
                .iter()
                .map(|listener| listener.receive_queue_bytes)
                .max()
                .unwrap_or(0),
        })
    }
}

/// The listening sockets of a container.
#[derive(Debug, Default)]
pub struct ListeningSockets {
    /// The ports that accept connections from overlay networks.
    pub reachable_ports: BTreeSet<u16>,
    pub other_addresses: BTreeSet<SocketAddr>,
    /// The most connections that wait at one of these ports until the program accepts them.
    pub accept_queue_length: u32,
}

/// Returns the connections to listening ports, except those of the container to itself.
fn inbound(sockets: &[TcpSocket]) -> impl Iterator<Item = &TcpSocket> {
    let listening = listening_ports(sockets);
    sockets.iter().filter(move |socket| !is_internal(socket) && listening.contains(&socket.local_port))
}

fn listening_ports(sockets: &[TcpSocket]) -> BTreeSet<u16> {
    let listening = sockets.iter().filter(|socket| socket.state == SocketState::Listening);
    listening.map(|socket| socket.local_port).collect()
}

fn is_internal(socket: &TcpSocket) -> bool {
    socket.local_address.is_loopback() || socket.peer_address == socket.local_address
}

fn is_busy(socket: &TcpSocket, rule: DrainedWhen) -> bool {
    match (socket.state, rule) {
        (SocketState::Listening, _) => false,
        (SocketState::Connected, DrainedWhen::Closed) => {
            socket.has_received_data || socket.has_sent_data || !is_idle(socket, FIRST_REQUEST_TIMEOUT)
        }
        (SocketState::Connected, DrainedWhen::IdleFor(timeout)) => !is_idle(socket, timeout),
        (SocketState::Closing, _) => socket.send_queue_bytes > 1,
    }
}

/// Returns `true` if the last request and the last response fall into one tick of the kernel's clock. That is so after a
/// fast response, but also for a long query that has followed `BEGIN` at once.
fn has_equal_timestamps(socket: &TcpSocket) -> bool {
    socket.state == SocketState::Connected
        && socket.has_received_data
        && socket.last_received_ms == socket.last_sent_ms
}

fn is_idle(socket: &TcpSocket, timeout: Duration) -> bool {
    let is_unanswered =
        socket.has_received_data && (!socket.has_sent_data || socket.last_received_ms < socket.last_sent_ms);
    let has_queued_data = socket.receive_queue_bytes > 0 || socket.send_queue_bytes > 0;
    let pause = Duration::from_millis(socket.last_sent_ms.min(socket.last_received_ms).into());
    !is_unanswered && !has_queued_data && pause >= timeout
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn used_connections_of_clients_count_until_they_are_closed_or_idle() {
        let unused = TcpSocket {
            inode: 1,
            state: SocketState::Connected,
            local_address: [10, 0, 0, 2].into(),
            local_port: 80,
            peer_address: [10, 0, 0, 3].into(),
            peer_port: 50_000,
            is_ipv6_only: false,
            receive_queue_bytes: 0,
            send_queue_bytes: 0,
            has_received_data: false,
            has_sent_data: false,
            last_sent_ms: 9_000,
            last_received_ms: 9_000,
        };
        let listener = TcpSocket { state: SocketState::Listening, ..unused };
        let used = TcpSocket { has_received_data: true, has_sent_data: true, ..unused };
        let closed = TcpSocket { state: SocketState::Closing, ..used };
        let cases = [
            ("never used", unused, [0, 0]),
            ("established just now", TcpSocket { last_received_ms: 10, ..unused }, [1, 1]),
            ("first request without response", TcpSocket { has_sent_data: false, ..used }, [1, 1]),
            ("later request without response", TcpSocket { last_received_ms: 8_000, ..used }, [1, 1]),
            ("unread request", TcpSocket { receive_queue_bytes: 7, ..used }, [1, 1]),
            ("response just now", TcpSocket { last_sent_ms: 100, ..used }, [1, 1]),
            ("response to a slow client", TcpSocket { send_queue_bytes: 7, ..used }, [1, 1]),
            ("stream without request", TcpSocket { has_received_data: false, ..used }, [1, 0]),
            ("in a pool, or a response that pauses", used, [1, 0]),
            ("outgoing", TcpSocket { local_port: 40_000, ..used }, [0, 0]),
            ("over loopback", TcpSocket { local_address: [127, 0, 0, 1].into(), ..used }, [0, 0]),
            ("to its own address", TcpSocket { peer_address: used.local_address, ..used }, [0, 0]),
            ("closed with unacknowledged data", TcpSocket { send_queue_bytes: 7, ..closed }, [1, 1]),
            ("closed with unacknowledged FIN", TcpSocket { send_queue_bytes: 1, ..closed }, [0, 0]),
        ];

        let idle_for = |ms| DrainedWhen::IdleFor(Duration::from_millis(ms));
        for (name, socket, expected) in cases {
            let count = |rule| inbound(&[listener, socket]).filter(|socket| is_busy(socket, rule)).count();
            assert_eq!([DrainedWhen::Closed, idle_for(200)].map(count), expected, "{name}");
        }
        assert_eq!([9_000, 9_001].map(|ms| is_busy(&used, idle_for(ms))), [false, true]);
    }
}
