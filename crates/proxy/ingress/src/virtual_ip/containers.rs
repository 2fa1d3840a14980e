//! The containers whose listeners the proxy serves.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::TcpListener;
use std::sync::{Arc, Mutex, PoisonError};

use load_balancer::Upstream;
use tokio::sync::oneshot;

use super::{Destinations, PORT_KEY};
use crate::AppProtocol;
use crate::port::{Port, PortKind, PortSnapshot};
use crate::worker::{Command, WorkerThread};

/// The listener to which a container's connections to virtual IPs are redirected.
#[derive(Debug, Clone)]
pub struct ContainerListener {
    /// The non-blocking listener inside the container's network namespace.
    pub listener: Arc<TcpListener>,
    pub namespace: Arc<File>,
    /// The networks whose virtual IPs the container can use.
    pub networks: Vec<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Containers {
    pub(crate) destinations: Arc<Destinations>,
    /// Dropping a sender stops the accept loop, which first empties the accept queue.
    listeners: Mutex<BTreeMap<u64, oneshot::Sender<()>>>,
}

/// A container that calls virtual IPs, for as long as it has a listener or a connection.
#[derive(Debug)]
pub(crate) struct ClientContainer {
    pub(super) id: u64,
    pub(super) namespace: Arc<File>,
    pub(super) destinations: Arc<Destinations>,
}

impl Containers {
    /// Adds a container, or changes its networks. The worker hands connections off to the others as usual.
    pub(crate) fn put(&self, id: u64, container: ContainerListener, worker: &WorkerThread) -> io::Result<()> {
        let ContainerListener { listener, namespace, networks } = container;
        if let Entry::Vacant(entry) = self.listeners.lock().unwrap_or_else(PoisonError::into_inner).entry(id)
        {
            let container =
                Arc::new(ClientContainer { id, namespace, destinations: self.destinations.clone() });
            let snapshot = PortSnapshot { protocol: AppProtocol::Bytes, service: String::new() };
            let no_backends = Arc::new(Upstream::new(Arc::default()));
            let port =
                Port::with_upstream(PORT_KEY, PortKind::ContainerListener(container), snapshot, no_backends);
            let (stop_sender, stop) = oneshot::channel();
            // A worker that has ended needs no listener.
            let _ = worker.commands.send(Command::ListenUntil(Arc::new(port), listener.try_clone()?, stop));
            entry.insert(stop_sender);
        }
        self.destinations.set_networks(id, networks);
        Ok(())
    }

    pub(crate) fn retain(&self, ids: &BTreeSet<u64>) {
        self.listeners.lock().unwrap_or_else(PoisonError::into_inner).retain(|id, _| ids.contains(id));
    }
}

impl Drop for ClientContainer {
    fn drop(&mut self) {
        self.destinations.remove_container(self.id);
    }
}
