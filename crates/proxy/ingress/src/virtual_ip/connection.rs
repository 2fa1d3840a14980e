//! A redirected connection: finds its destination, and serves it like a client of a published port.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};

use super::destinations::Destination;
use super::{AddressWatch, ClientContainer, PORT_KEY, namespace};
use crate::accept::{self, ConnectionGuard};
use crate::connect::abort_on_close;
use crate::http;
use crate::port::{Port, PortKind, PortSnapshot};
use crate::worker_state::WorkerState;

/// The wait for an unknown destination: packet filters change shortly before the table.
const TABLE_TIMEOUT: Duration = Duration::from_secs(5);

thread_local! {
    /// The number of this worker's connections, by container.
    static CONNECTIONS: RefCell<BTreeMap<u64, usize>> = const { RefCell::new(BTreeMap::new()) };
}

/// The two ends of a redirected connection. It stays on the worker that created it.
#[derive(Debug)]
pub(crate) struct Redirect {
    container: Arc<ClientContainer>,
    destination: Arc<Destination>,
    /// The port that the client connected to.
    pub(crate) port: u16,
    pub(crate) address_watch: AddressWatch,
}

pub(crate) async fn serve(
    stream: TcpStream,
    address: SocketAddr,
    container: Arc<ClientContainer>,
    guard: ConnectionGuard,
    state: Arc<WorkerState>,
) {
    let Some(original) = original_destination(&stream) else { return abort_on_close(&stream) };
    let found =
        tokio::time::timeout(TABLE_TIMEOUT, container.destinations.find(container.id, original)).await;
    let Ok(Some(destination)) = found else { return abort_on_close(&stream) };
    let snapshot = PortSnapshot { protocol: destination.protocol, service: destination.service.clone() };
    let upstream = destination.upstream.clone();
    let kind = PortKind::Redirected(Redirect::new(container, address, destination, original.port()));
    let port = Arc::new(Port::with_upstream(PORT_KEY, kind, snapshot, upstream));
    accept::serve(stream, address, guard.redirect_to(&port), state);
}

/// Returns `true` if this worker serves a connection of the container.
pub(crate) fn has_connections(container: u64) -> bool {
    CONNECTIONS.with_borrow(|counts| counts.contains_key(&container))
}

/// Returns the address that the client connected to (`SO_ORIGINAL_DST`), unless that is the listener itself.
fn original_destination(stream: &TcpStream) -> Option<SocketAddrV4> {
    let original = SockRef::from(stream).original_dst_v4().ok()?.as_socket_ipv4()?;
    (!original.ip().is_loopback()).then_some(original)
}

impl Redirect {
    fn new(
        container: Arc<ClientContainer>,
        client: SocketAddr,
        destination: Arc<Destination>,
        port: u16,
    ) -> Redirect {
        CONNECTIONS.with_borrow_mut(|counts| *counts.entry(container.id).or_default() += 1);
        Redirect { address_watch: AddressWatch::start(&container, client.ip()), container, destination, port }
    }

    pub(crate) fn container_id(&self) -> u64 {
        self.container.id
    }

    /// Creates a socket in the namespace of the container.
    pub(crate) fn socket(&self) -> io::Result<TcpSocket> {
        namespace::socket_in(&self.container.namespace)
    }

    pub(crate) fn is_removed(&self) -> bool {
        *self.destination.is_removed.borrow()
    }

    pub(crate) async fn removed(&self) {
        // The sender lives as long as `self`.
        let _ = self.destination.is_removed.subscribe().wait_for(|is_removed| *is_removed).await;
    }
}

impl Drop for Redirect {
    /// Closes the pooled connections of a container with its last connection. If it has exited, its interfaces are about
    /// to be removed, after which backends would never see these connections end.
    fn drop(&mut self) {
        let container = self.container.id;
        let was_last = CONNECTIONS.try_with(|counts| {
            let mut counts = counts.borrow_mut();
            let left = *counts.entry(container).and_modify(|count| *count -= 1).or_default();
            left == 0 && counts.remove(&container).is_some()
        });
        if was_last == Ok(true) {
            http::close_pooled_of(container);
        }
    }
}
