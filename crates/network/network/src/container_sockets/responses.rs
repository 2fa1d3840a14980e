//! Evidence that a container answers its clients, whichever path they take.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use netlink::tcp::{self, ClosedSockets, TcpSocket};
use netlink::{Protocol, Socket};

use crate::Error;
use crate::namespace::{NamespaceHandle, run_inside};

const ACTION: &str = "observe the responses of a container";

/// Observes the responses of a container. Keeps its network namespace alive.
///
/// A list of the open sockets would miss a server that closes each connection right after its response.
#[derive(Debug)]
pub struct ResponseMonitor(Arc<(Socket, ClosedSockets)>);

impl ResponseMonitor {
    /// Begins to observe the namespace at `path`, if it exists.
    pub(crate) fn open(path: &Path) -> Result<Option<Self>, Error> {
        let Some(namespace) = NamespaceHandle::open(path)? else { return Ok(None) };
        run_inside(&namespace, ACTION, || {
            let socket = Socket::open(Protocol::SockDiag).map_err(Error::kernel(ACTION))?;
            let closed = ClosedSockets::subscribe().map_err(Error::kernel(ACTION))?;
            Ok(Some(Self(Arc::new((socket, closed)))))
        })
    }

    /// Returns `true` if the container has sent data to a client within `period`, the time since the last call.
    pub async fn has_responded(&self, period: Duration) -> Result<bool, Error> {
        let handles = self.0.clone();
        let list = move || std::io::Result::Ok([tcp::sockets(&handles.0)?, handles.1.take()?].concat());
        let sockets =
            tokio::task::spawn_blocking(list).await.map_err(|_| Error::Thread { action: ACTION })?;
        let sockets = sockets.map_err(Error::kernel(ACTION))?;
        let is_answered = |socket: &TcpSocket| {
            socket.has_received_data
                && socket.has_sent_data
                && Duration::from_millis(socket.last_sent_ms.into()) < period
        };
        Ok(super::inbound(&sockets).any(is_answered))
    }
}
