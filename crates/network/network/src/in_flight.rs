//! In-flight requests of a container: client connections with a request that is not answered yet, as reported
//! by the kernel. Used to drain a container before it is stopped.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use netlink::tcp::{self, SocketState, TcpSocket};
use netlink::{Protocol, Socket};

use crate::Error;
use crate::namespace::{NamespaceHandle, run_inside};

/// The time for which a connection counts as busy after data was transferred, in milliseconds.
const BUSY_MS: u32 = 200;

/// The connections of a container's clients. Keeps the container's network namespace alive.
#[derive(Debug)]
pub struct ClientConnections {
    /// `None` if the container has no namespace.
    socket: Option<Arc<Socket>>,
}

impl ClientConnections {
    /// Opens a socket in the namespace at `path`.
    pub(crate) fn open(path: &Path) -> Result<ClientConnections, Error> {
        let Some(namespace) = NamespaceHandle::open(path)? else {
            return Ok(ClientConnections { socket: None });
        };
        let socket = run_inside(&namespace, "open a socket in a container", || {
            Socket::open(Protocol::SockDiag).map_err(Error::kernel("open a socket in a container"))
        })?;
        Ok(ClientConnections { socket: Some(Arc::new(socket)) })
    }

    /// Returns the number of connections with an unanswered request or recent data.
    pub async fn in_flight(&self) -> Result<usize, Error> {
        let Some(socket) = self.socket.clone() else { return Ok(0) };
        let result = tokio::task::spawn_blocking(move || tcp::sockets(&socket)).await;
        let sockets = result.map_err(|_| Error::Thread { action: "list a container's connections" })?;
        Ok(in_flight(&sockets.map_err(Error::kernel("list a container's connections"))?))
    }
}

/// Returns the number of busy client connections.
///
/// Client connections are those to listening ports. A connection without data for a while after a response is
/// idle: a client that keeps it open will reconnect to another backend. One with an unanswered request is
/// busy for as long as that takes. The kernel's timestamps are too coarse to tell a response from a request
/// that follows immediately; such a request counts as answered.
fn in_flight(sockets: &[TcpSocket]) -> usize {
    let listening = sockets.iter().filter(|socket| socket.state == SocketState::Listening);
    let listening: BTreeSet<u16> = listening.map(|socket| socket.local_port).collect();
    let served = sockets.iter().filter(|socket| listening.contains(&socket.local_port));
    served.filter(|socket| is_busy(socket)).count()
}

fn is_busy(socket: &TcpSocket) -> bool {
    let TcpSocket {
        state,
        local_port: _,
        receive_queue_bytes: unread,
        send_queue_bytes: unsent,
        has_received_data,
        has_sent_data: has_answered,
        last_sent_ms: sent_ago,
        last_received_ms: received_ago,
    } = *socket;
    match state {
        SocketState::Listening => false,
        SocketState::Connected => {
            let waits = has_received_data && (!has_answered || received_ago < sent_ago);
            unread > 0 || unsent > 0 || waits || sent_ago.min(received_ago) < BUSY_MS
        }
        SocketState::Closing => unsent > 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn socket(state: SocketState, local_port: u16, queues: (u32, u32), ages: (u32, u32)) -> TcpSocket {
        let ((unread, unsent), (sent_ago, received_ago)) = (queues, ages);
        let (has_received_data, has_answered) = (true, true);
        TcpSocket {
            state,
            local_port,
            receive_queue_bytes: unread,
            send_queue_bytes: unsent,
            has_received_data,
            has_sent_data: has_answered,
            last_sent_ms: sent_ago,
            last_received_ms: received_ago,
        }
    }

    #[test]
    fn connections_count_while_data_is_in_flight() {
        use SocketState::*;
        let listener = socket(Listening, 80, (0, 128), (u32::MAX, u32::MAX));
        let quiet = socket(Connected, 80, (0, 0), (9_000, 9_000));
        let cases = [
            ("response long ago", socket(Connected, 80, (0, 0), (5_000, 6_000)), 0),
            ("response just now", socket(Connected, 80, (0, 0), (100, 6_000)), 1),
            ("request without response", socket(Connected, 80, (0, 0), (7_000, 6_000)), 1),
            ("first request without response", TcpSocket { has_sent_data: false, ..quiet }, 1),
            ("first request with response", quiet, 0),
            ("never used", TcpSocket { has_received_data: false, has_sent_data: false, ..quiet }, 0),
            ("established just now", socket(Connected, 80, (0, 0), (10, 10)), 1),
            ("unread data", socket(Connected, 80, (7, 0), (5_000, 6_000)), 1),
            ("unacknowledged data", socket(Connected, 80, (0, 7), (5_000, 6_000)), 1),
            ("outgoing connection", socket(Connected, 40_000, (7, 7), (1, 1)), 0),
            ("closed with unacknowledged data", socket(Closing, 80, (0, 7), (1, 1)), 1),
            ("closed with unacknowledged FIN", socket(Closing, 80, (0, 1), (1, 1)), 0),
        ];

        for (name, socket, expected) in cases {
            assert_eq!(in_flight(&[listener, socket]), expected, "{name}");
        }
    }
}
