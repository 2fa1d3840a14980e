//! Resets the TCP connections of endpoints that are gone.
//!
//! Without an interface or a host, an endpoint sends no reset. A peer that only reads then waits forever, and one that
//! connects waits two minutes. So a container's connections are ended before its interfaces are removed, and each host
//! aborts those that remain on its own side. This happens in the kernel: it is the same for the proxy and for containers,
//! and costs a connection nothing until then.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};

use netlink::tcp::{self, Connection};
use netlink::{Protocol, Socket};

use crate::Error;
use crate::container_filter::ContainerFilter;
use crate::controller::NetworkController;
use crate::namespace::{NamespaceHandle, run_inside};
use crate::path_probe::{ATTEMPTS, PING_BYTES, in_parallel, measure_inside};

/// The time that peers have to take what an ended container has written. Its replacement may be waiting.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
const FLUSH_POLL_INTERVAL: Duration = Duration::from_millis(20);
const OPEN_ACTION: &str = "open a socket to list connections";

/// The reason to consider an endpoint gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// The endpoint was removed at this time. A connection that has received data since then belongs to the next
    /// owner of the address.
    Removed(Instant),
    /// The node with this address is down. It may have lost only its daemon, so it is probed first.
    NodeDown(IpAddr),
}

/// Lost endpoints, by the id of their overlay and their address.
pub type Losses = BTreeMap<String, BTreeMap<Ipv4Addr, Loss>>;

/// The connections of one namespace to lost endpoints.
struct AffectedConnections {
    namespace: NamespaceHandle,
    socket: Socket,
    connections: Vec<(Connection, Ipv4Addr, Loss)>,
    listed_at: Instant,
}

impl Loss {
    /// Returns `true` if a connection that has last received data at this time is to be reset.
    fn ends(self, received_at: Instant, live_nodes: &BTreeSet<IpAddr>) -> bool {
        match self {
            Loss::Removed(at) => received_at <= at,
            Loss::NodeDown(node) => !live_nodes.contains(&node),
        }
    }
}

impl NetworkController {
    /// Resets the connections to lost endpoints, and returns the nodes whose connections were kept since they answer.
    pub(crate) fn reset_connections(&self, losses: &Losses) -> Result<BTreeSet<IpAddr>, Error> {
        let mut found = Vec::new();
        for (id, lost) in losses {
            found.extend(
                self.find_overlay(id)
                    .map(|overlay| AffectedConnections::find(overlay.namespace()?, None, &[lost])),
            );
        }
        // On an isolated overlay, the only peers of containers are the proxies of nodes.
        let is_node_down =
            losses.values().flat_map(BTreeMap::values).any(|loss| matches!(loss, Loss::NodeDown(_)));
        for (filter, overlays) in self.containers_on_overlays() {
            let shared = overlays
                .iter()
                .filter(|overlay| is_node_down || !overlay.attach_settings().is_ok_and(|it| it.is_isolated));
            let lost: Vec<_> = shared.filter_map(|overlay| losses.get(overlay.id())).collect();
            if !lost.is_empty() {
                let affected = filter
                    .namespace()
                    .and_then(|namespace| AffectedConnections::find(namespace, Some(&filter), &lost));
                found.push(self.unless_detached(&filter, affected));
            }
        }
        let affected: Vec<&AffectedConnections> = found.iter().flatten().flatten().collect();
        let live_nodes = live_nodes(&affected)?;
        for AffectedConnections { namespace: _, socket, connections, listed_at } in affected {
            let ended =
                connections.iter().filter(|(it, _, loss)| loss.ends(*listed_at - it.silent_for, &live_nodes));
            abort(socket, ended.map(|(connection, _, _)| connection));
        }
        found.into_iter().find_map(Result::err).map_or(Ok(live_nodes), Err)
    }
}

impl AffectedConnections {
    /// Lists the connections to lost endpoints, in a container also those with translated addresses.
    fn find(
        namespace: NamespaceHandle,
        container: Option<&ContainerFilter>,
        lost: &[&BTreeMap<Ipv4Addr, Loss>],
    ) -> Result<Option<AffectedConnections>, Error> {
        let socket = open_socket(&namespace)?;
        let mut waiting = list(&socket)?;
        let listed_at = Instant::now();
        waiting.retain(|it| !it.is_orphan && (it.can_receive || it.unacknowledged_bytes > 0));
        let flows = container.filter(|_| !waiting.is_empty()).map(|filter| filter.flows()).transpose()?;
        let endpoints: BTreeMap<(SocketAddr, SocketAddr), SocketAddr> = flows
            .iter()
            .flatten()
            .filter(|flow| i32::from(flow.protocol) == libc::IPPROTO_TCP)
            .flat_map(|flow| {
                let outbound = (flow.original_source, flow.original_destination, flow.reply_source);
                [outbound, (flow.reply_source, flow.reply_destination, flow.original_source)]
            })
            .map(|(local, peer, endpoint)| ((local.into(), peer.into()), endpoint.into()))
            .collect();
        let with_loss = |connection: Connection| {
            let peer = endpoints.get(&(connection.local, connection.peer)).unwrap_or(&connection.peer);
            let IpAddr::V4(address) = peer.ip() else { return None };
            Some((connection, address, *lost.iter().find_map(|lost| lost.get(&address))?))
        };
        let connections: Vec<_> = waiting.into_iter().filter_map(with_loss).collect();
        Ok((!connections.is_empty()).then_some(AffectedConnections {
            namespace,
            socket,
            connections,
            listed_at,
        }))
    }
}

/// Returns the nodes that are down, but whose endpoints answer echo requests on the paths of their connections.
fn live_nodes(affected: &[&AffectedConnections]) -> Result<BTreeSet<IpAddr>, Error> {
    let mut paths: BTreeMap<IpAddr, BTreeMap<Ipv4Addr, &NamespaceHandle>> = BTreeMap::new();
    for AffectedConnections { namespace, connections, .. } in affected {
        for (_, address, loss) in connections {
            if let Loss::NodeDown(node) = loss {
                paths.entry(*node).or_default().insert(*address, namespace);
            }
        }
    }
    let answers = in_parallel(&Vec::from_iter(paths), |(node, paths)| {
        let mut attempts = paths.iter().cycle().take(ATTEMPTS);
        // A probe that cannot be sent says nothing about the node.
        let is_live =
            attempts.any(|(address, from)| !matches!(measure_inside(from, *address, PING_BYTES), Ok(None)));
        Ok(is_live.then_some(*node))
    })?;
    Ok(answers.into_iter().flatten().collect())
}

/// Lets the namespace of an ended container send its remaining data for a moment, and resets the connections whose peers
/// have then not seen their end.
pub(crate) fn flush_or_reset(path: &Path) -> Result<(), Error> {
    let Some(namespace) = NamespaceHandle::open(path)? else { return Ok(()) };
    let (socket, count) = run_inside(&namespace, OPEN_ACTION, || {
        Ok((Socket::open(Protocol::SockDiag).map_err(Error::kernel(OPEN_ACTION))?, tcp_socket_count()))
    })?;
    // Listing connections scans the table of the whole host. The DNS server may still listen.
    if count.is_some_and(|count| count == 0 || tcp::listeners(&socket).is_ok_and(|it| it.len() == count)) {
        return Ok(());
    }
    let deadline = Instant::now() + FLUSH_TIMEOUT;
    // A lone FIN has been sent, but the peer may delay its acknowledgement.
    let has_data =
        |connection: &Connection| connection.unacknowledged_bytes > u32::from(!connection.can_send);
    let mut connections = list(&socket)?;
    while connections.iter().any(has_data) && Instant::now() < deadline {
        std::thread::sleep(FLUSH_POLL_INTERVAL);
        connections = list(&socket)?;
    }
    abort(&socket, connections.iter().filter(|it| it.can_send || has_data(it)));
    Ok(())
}

fn open_socket(namespace: &NamespaceHandle) -> Result<Socket, Error> {
    run_inside(namespace, OPEN_ACTION, || {
        Socket::open(Protocol::SockDiag).map_err(Error::kernel(OPEN_ACTION))
    })
}

/// Returns the number of TCP listeners and connections, orphans included, in the namespace of this thread.
fn tcp_socket_count() -> Option<usize> {
    let count = |file: &str, prefix: &str| {
        let text = std::fs::read_to_string(Path::new("/proc/thread-self/net").join(file)).ok()?;
        text.split_once(prefix)?.1.split_whitespace().next()?.parse::<usize>().ok()
    };
    Some(count("sockstat", "TCP: inuse")? + count("sockstat6", "TCP6: inuse")?)
}

/// Lists the connections except those over the loopback.
fn list(socket: &Socket) -> Result<Vec<Connection>, Error> {
    let mut connections = tcp::connections(socket).map_err(Error::kernel("list connections"))?;
    connections.retain(|connection| !connection.local.ip().is_loopback());
    Ok(connections)
}

fn abort<'c>(socket: &Socket, connections: impl Iterator<Item = &'c Connection>) {
    if let Err(error) = connections.map(|it| tcp::abort(socket, it)).fold(Ok(()), Result::and) {
        tracing::warn!(%error, "cannot reset the connections of a container that is gone; the kernel needs CONFIG_INET_DIAG_DESTROY");
    }
}
