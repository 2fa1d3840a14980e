//! Evidence that a container answers its clients, whichever path they take.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use netlink::tcp::{self, ClosedSockets, SocketState, TcpSocket};
use netlink::{Protocol, Socket};

use super::datagrams::DatagramMonitor;
use super::is_internal;
use crate::namespace::{NamespaceHandle, run_inside};
use crate::{Error, ProcessList, descriptors};

const ACTION: &str = "observe the responses of a container";
/// A client that closes its connection within this time after the last data has got its response, and has not given up.
const CLOSE_DELAY_MAX_MS: u32 = 400;
/// The interval at which closed sockets are read, and the number of the latest ones that are kept.
const COLLECT_INTERVAL: Duration = Duration::from_millis(20);
const CLOSED_SOCKETS_MAX: usize = 4096;

/// The responses of a container in a period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Responses {
    pub to_clients: bool,
    /// Set if connections of the container to itself, as of a health check, have ended, all with a response.
    pub to_itself: bool,
}

/// Observes the responses of a container. Keeps its network namespace alive.
///
/// A list of the open sockets would miss a server that closes each connection right after its response.
pub struct ResponseMonitor {
    processes: ProcessList,
    socket: Arc<Socket>,
    subscription: ClosedSockets,
    datagrams: Option<DatagramMonitor>,
    closed: VecDeque<TcpSocket>,
    /// Set if a socket of the probe may be missing.
    has_dropped: bool,
}

impl ResponseMonitor {
    /// Begins to observe the container with this init process, if it still exists.
    pub(crate) fn open(pid: i32, processes: ProcessList) -> Result<Option<Self>, Error> {
        let Some(namespace) = NamespaceHandle::open(Path::new(&format!("/proc/{pid}/ns/net")))? else {
            return Ok(None);
        };
        run_inside(&namespace, ACTION, || {
            let socket = Socket::open(Protocol::SockDiag).map_err(Error::kernel(ACTION))?;
            let subscription = ClosedSockets::subscribe().map_err(Error::kernel(ACTION))?;
            let datagrams = DatagramMonitor::open(&descriptors::inodes(&processes)).inspect_err(
                |error| tracing::warn!(pid, %error, "cannot observe the UDP responses of a container"),
            );
            Ok(Some(Self {
                processes,
                socket: Arc::new(socket),
                subscription,
                datagrams: datagrams.unwrap_or_default(),
                closed: VecDeque::new(),
                has_dropped: false,
            }))
        })
    }

    /// Reads the closed sockets from before a probe, so that the kernel has room for those of the probe.
    pub fn begin_probe(&mut self) {
        self.read_closed();
        self.closed.retain(|socket| !is_internal(socket));
        self.has_dropped = false;
    }

    /// Keeps reading the closed sockets, until it is cancelled.
    pub async fn collect(&mut self) -> std::convert::Infallible {
        loop {
            self.read_closed();
            tokio::time::sleep(COLLECT_INTERVAL).await;
        }
    }

    fn read_closed(&mut self) {
        let (closed, has_dropped) = self.subscription.take().unwrap_or((Vec::new(), true));
        self.has_dropped |= has_dropped;
        self.closed
            .extend(closed.into_iter().map(|socket| TcpSocket { state: SocketState::Closing, ..socket }));
        self.closed.drain(..self.closed.len().saturating_sub(CLOSED_SOCKETS_MAX));
    }

    /// Returns the responses within `period`, the time since the last call.
    pub async fn responses(&mut self, period: Duration) -> Result<Responses, Error> {
        let (socket, processes) = (self.socket.clone(), self.processes.clone());
        let list = move || {
            // A socket that is opened or closed meanwhile must not seem to belong to another process.
            let (before, sockets) = (descriptors::inodes(&processes), tcp::sockets(&socket));
            (sockets, &before | &descriptors::inodes(&processes))
        };
        let (open, inodes) =
            tokio::task::spawn_blocking(list).await.map_err(|_| Error::Thread { action: ACTION })?;
        let mut sockets = open.map_err(Error::kernel(ACTION))?;
        self.read_closed();
        sockets.extend(self.closed.drain(..));
        let has_udp_responses = self.datagrams.as_ref().is_some_and(DatagramMonitor::has_answered);
        let responses = Responses::of(&Observation { sockets, inodes, has_udp_responses }, period);
        Ok(Responses { to_itself: responses.to_itself && !self.has_dropped, ..responses })
    }
}

struct Observation {
    /// The TCP sockets of the network namespace, which may be that of the host.
    sockets: Vec<TcpSocket>,
    /// The open sockets of the container.
    inodes: BTreeSet<u64>,
    has_udp_responses: bool,
}

impl Responses {
    fn of(Observation { sockets, inodes, has_udp_responses }: &Observation, period: Duration) -> Self {
        let (listeners, connections): (Vec<&TcpSocket>, Vec<_>) =
            sockets.iter().partition(|socket| socket.state == SocketState::Listening);
        let is_own = |socket: &TcpSocket| inodes.contains(&socket.inode);
        let listening: BTreeSet<u16> =
            listeners.iter().filter(|it| is_own(it)).map(|it| it.local_port).collect();
        let (servers, mut clients): (Vec<&TcpSocket>, Vec<_>) =
            connections.iter().partition(|socket| listening.contains(&socket.local_port));
        clients.retain(|socket| is_internal(socket) && listening.contains(&socket.peer_port));
        // On the host network, a client such as a reverse proxy may use the same addresses as the check.
        let foreign = clients.iter().filter(|it| it.state == SocketState::Connected && !is_own(it));
        let with_local_clients: BTreeSet<u16> = foreign.map(|socket| socket.peer_port).collect();
        clients.retain(|it| it.state == SocketState::Closing && !with_local_clients.contains(&it.peer_port));
        let inbound =
            || servers.iter().filter(|it| !is_internal(it) || with_local_clients.contains(&it.local_port));
        let to_itself = !clients.is_empty()
            && clients
                .iter()
                .all(|socket| socket.has_received_data && socket.last_received_ms < CLOSE_DELAY_MAX_MS);
        // If clients use the port on which the check waits, responses on others prove nothing: those of metrics, say.
        let stalled: BTreeSet<u16> = servers
            .iter()
            .filter(|it| is_internal(it) && !it.has_sent_data)
            .map(|it| it.local_port)
            .collect();
        let is_stalled = |socket: &TcpSocket| stalled.contains(&socket.local_port);
        let is_shared = inbound().any(|socket| is_stalled(socket) && socket.has_received_data);
        let to_clients = inbound().filter(|socket| !is_shared || is_stalled(socket)).any(|socket| {
            socket.has_received_data
                && socket.has_sent_data
                && Duration::from_millis(socket.last_sent_ms.into()) < period
        });
        Self { to_clients: to_clients || (*has_udp_responses && !is_shared), to_itself }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_count_on_the_port_of_the_check_and_show_whether_it_has_got_one() {
        let answered = TcpSocket {
            inode: 0,
            state: SocketState::Closing,
            local_address: [10, 0, 0, 2].into(),
            local_port: 80,
            peer_address: [10, 0, 0, 3].into(),
            peer_port: 40000,
            is_ipv6_only: false,
            receive_queue_bytes: 0,
            send_queue_bytes: 0,
            has_received_data: true,
            has_sent_data: true,
            last_sent_ms: 10,
            last_received_ms: 10,
        };
        let waiting = TcpSocket { has_sent_data: false, ..answered };
        let metrics = TcpSocket { local_port: 9090, ..answered };
        let check = TcpSocket { local_address: [127, 0, 0, 1].into(), ..waiting };
        let probe = TcpSocket { local_port: 40000, peer_port: 80, ..check };
        let local_client = TcpSocket { inode: 2, state: SocketState::Connected, ..probe };
        let answered_locally = TcpSocket { has_sent_data: true, ..check };
        let foreign = TcpSocket { local_port: 22, ..answered };
        let listeners = [80, 9090].map(|local_port| TcpSocket {
            inode: 1,
            state: SocketState::Listening,
            local_port,
            has_received_data: false,
            ..waiting
        });

        for (case, sockets, to_clients, to_itself) in [
            ("overload", vec![check, waiting, answered], true, false),
            ("deadlock", vec![check, waiting, metrics], false, false),
            ("check on a port of its own", vec![check, metrics], true, false),
            ("old response", vec![TcpSocket { last_sent_ms: 9000, ..answered }], false, false),
            (
                "other program",
                vec![TcpSocket { state: SocketState::Listening, ..foreign }, foreign],
                false,
                false,
            ),
            ("local proxy", vec![check, probe, local_client, answered_locally], true, false),
            ("deadlock behind a local proxy", vec![check, local_client, metrics], false, false),
            ("own proxy", vec![TcpSocket { inode: 1, ..local_client }, answered_locally], false, false),
            ("slow errors", vec![probe, answered], true, true),
            ("timeout after a handshake", vec![TcpSocket { last_received_ms: 900, ..probe }], false, false),
        ] {
            let sockets = [&listeners[..], &sockets].concat();
            let observation =
                Observation { sockets, inodes: [1].into(), has_udp_responses: case == "deadlock" };

            let responses = Responses::of(&observation, Duration::from_secs(5));

            assert_eq!(responses, Responses { to_clients, to_itself }, "{case}");
        }
    }
}
