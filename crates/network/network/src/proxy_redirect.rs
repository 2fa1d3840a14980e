//! The listeners in containers' namespaces to which connections to proxied virtual IPs are redirected.
//!
//! A listener exists before the rule that leads to it, so that connections wait in its accept queue until a proxy
//! serves it. After a restart, each container gets a new listener, and established connections go on.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::net::{SocketAddrV4, TcpListener};
use std::sync::{Arc, Mutex, PoisonError};

use netlink::Socket;
use netlink::nft::VerifiedGeneration;
use nix::sys::socket::{Backlog, listen, setsockopt, sockopt};
use packet_filter::proxy_redirect::{ProxiedDestinations, ProxyRedirect};
use tokio::sync::watch;

use crate::drift::Action;
use crate::namespace::{NamespaceHandle, run_inside};
use crate::{Difference, Error, RESOLVER};

/// The listener to which a container's connections to some virtual IPs are redirected. Keeps the namespace alive.
#[derive(Debug, Clone)]
pub struct ContainerListener {
    pub listener: Arc<TcpListener>,
    pub namespace: Arc<File>,
    /// The ids of the container's overlays that have proxied virtual IPs.
    pub networks: Vec<String>,
}

/// The listeners by their inode, which differs from that of an earlier process.
pub type ContainerListeners = BTreeMap<u64, ContainerListener>;

/// The redirects of a host.
#[derive(Debug, Default)]
pub(crate) struct ProxyRedirects {
    /// By network. Until they are set, the redirects of an earlier process stay.
    destinations: Mutex<Option<BTreeMap<String, ProxiedDestinations>>>,
    pub(crate) listeners: watch::Sender<ContainerListeners>,
}

/// The desired redirect of one container.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct DesiredRedirect {
    networks: Vec<String>,
    destinations: ProxiedDestinations,
}

/// The redirect that a container has.
#[derive(Debug)]
pub(crate) enum RedirectState {
    Absent,
    /// An earlier process may have created the table.
    Unknown,
    Applied(Box<AppliedRedirect>),
}

/// A redirect, whose listener is published until it is dropped.
#[derive(Debug)]
pub(crate) struct AppliedRedirect {
    id: u64,
    container: ContainerListener,
    table: ProxyRedirect,
    verified: VerifiedGeneration,
    listeners: watch::Sender<ContainerListeners>,
}

impl ProxyRedirects {
    pub(crate) fn set(&self, destinations: BTreeMap<String, ProxiedDestinations>) {
        *self.destinations.lock().unwrap_or_else(PoisonError::into_inner) = Some(destinations);
    }

    /// Returns the redirect of a container on these networks, once it is known.
    pub(crate) fn desired(&self, networks: &[&str]) -> Option<DesiredRedirect> {
        let all = self.destinations.lock().unwrap_or_else(PoisonError::into_inner);
        let all = all.as_ref()?;
        let mut desired = DesiredRedirect::default();
        for (network, destinations) in networks.iter().filter_map(|network| all.get_key_value(*network)) {
            desired.networks.push(network.clone());
            desired.destinations.addresses.extend(&destinations.addresses);
            desired.destinations.ports.extend(&destinations.ports);
        }
        Some(desired)
    }
}

impl RedirectState {
    pub(crate) fn is(&self, desired: &DesiredRedirect) -> bool {
        match self {
            Self::Absent => desired.networks.is_empty(),
            Self::Unknown => false,
            Self::Applied(applied) => {
                applied.container.networks == desired.networks
                    && applied.table.destinations == desired.destinations
            }
        }
    }

    /// Applies a redirect. After an error, the previous one is still in force.
    pub(crate) fn set(
        &mut self,
        desired: DesiredRedirect,
        namespace: NamespaceHandle,
        socket: &Socket,
        host: &ProxyRedirects,
    ) -> Result<(), Error> {
        if desired.networks.is_empty() {
            ProxyRedirect::remove(socket)?;
            *self = Self::Absent;
        } else if let Self::Applied(applied) = self {
            applied.replace(desired, socket)?;
        } else {
            let mut applied = AppliedRedirect::open(namespace, host.listeners.clone())?;
            applied.replace(desired, socket)?;
            *self = Self::Applied(Box::new(applied));
        }
        Ok(())
    }

    /// Returns the differences of the table, and the result of their repair.
    pub(crate) fn reconcile(
        &mut self,
        action: Action,
        socket: &Socket,
    ) -> Result<(Vec<Difference>, Result<(), Error>), Error> {
        let Self::Applied(applied) = self else { return Ok((Vec::new(), Ok(()))) };
        let differences = applied.table.diff(socket, &mut applied.verified)?;
        let repairs = action == Action::Repair && !differences.is_empty();
        let repaired = if repairs { applied.table.replace(socket) } else { Ok(()) };
        Ok((differences, repaired.map_err(Error::from)))
    }
}

impl AppliedRedirect {
    fn open(namespace: NamespaceHandle, listeners: watch::Sender<ContainerListeners>) -> Result<Self, Error> {
        const ACTION: &str = "open the proxy's listener in a container";
        let open = || -> io::Result<_> {
            let listener = TcpListener::bind((RESOLVER, 0))?;
            listen(&listener, Backlog::MAXCONN)?;
            listener.set_nonblocking(true)?;
            // Connections inherit it, also those that arrive before a proxy has the listener.
            setsockopt(&listener, sockopt::TcpNoDelay, &true)?;
            Ok((nix::sys::stat::fstat(&listener)?.st_ino, listener.local_addr()?.port(), Arc::new(listener)))
        };
        let (id, port, listener) = run_inside(&namespace, ACTION, || open().map_err(Error::kernel(ACTION)))?;
        let container =
            ContainerListener { listener, namespace: Arc::new(namespace.into_file()), networks: Vec::new() };
        let table = ProxyRedirect {
            destinations: ProxiedDestinations::default(),
            listener: SocketAddrV4::new(RESOLVER, port),
        };
        Ok(Self { id, container, table, verified: None, listeners })
    }

    fn replace(&mut self, desired: DesiredRedirect, socket: &Socket) -> Result<(), Error> {
        let table = ProxyRedirect { destinations: desired.destinations, listener: self.table.listener };
        table.replace(socket)?;
        (self.table, self.container.networks) = (table, desired.networks);
        self.listeners.send_modify(|listeners| drop(listeners.insert(self.id, self.container.clone())));
        Ok(())
    }
}

impl Drop for AppliedRedirect {
    fn drop(&mut self) {
        self.listeners.send_if_modified(|listeners| listeners.remove(&self.id).is_some());
    }
}
