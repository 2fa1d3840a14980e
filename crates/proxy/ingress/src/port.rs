//! The runtime state of a port: its current backends and its counters.
//!
//! Routes and virtual IPs share the code that serves published ports, so each of them is a [`Port`] too: see [`PortKind`].

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use crate::telemetry::HttpMetrics;
use load_balancer::{BackendRegistry, Service, Services, Upstream, UpstreamCounters};
use tokio::sync::watch;

use crate::timeouts::PortTimeouts;
use crate::virtual_ip::{AddressWatch, ClientContainer, Redirect};
use crate::{AppProtocol, Backend, PortCounters, PublishedPort, TcpPort, Timeouts, Transport};

/// The number and the transport protocol of a port.
pub(crate) type PortKey = (u16, Transport);

/// The configuration of one port in the table.
#[derive(Debug, Clone)]
pub(crate) struct PortConfig {
    pub(crate) protocol: AppProtocol,
    /// The name of the service, for metrics and traces.
    pub(crate) service: String,
    /// The state that the port shares with the other ports and routes of its service.
    pub(crate) service_state: Option<Arc<Service>>,
    pub(crate) backends: Vec<Backend>,
    pub(crate) timeouts: Timeouts,
    /// The addresses on which it listens; empty for all.
    pub(crate) host_ips: BTreeSet<IpAddr>,
}

/// A published port, shared by all worker threads.
#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) key: PortKey,
    pub(crate) kind: PortKind,
    pub(crate) timeouts: PortTimeouts,
    pub(crate) upstream: Arc<Upstream>,
    snapshot: RwLock<Arc<PortSnapshot>>,
    /// Notified of every change.
    changes: watch::Sender<()>,
    active: AtomicUsize,
    total: AtomicU64,
    refused: AtomicU64,
    /// Created with the first request.
    http: OnceLock<HttpMetrics>,
}

/// What a [`Port`] stands for.
#[derive(Debug)]
pub(crate) enum PortKind {
    /// A published port, or a route.
    Published,
    /// The listener in a container. Like a published port, it has a share of the limit of connections.
    ContainerListener(Arc<ClientContainer>),
    /// The port of a virtual IP, as one connection of a container sees it.
    Redirected(Redirect),
}

/// The network namespace of a connection to a backend. Pools never mix them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Namespace {
    /// The namespace of the worker threads, for published ports and routes.
    Worker,
    Container(u64),
}

/// An immutable snapshot of a port's configuration, replaced as a whole.
#[derive(Debug)]
pub(crate) struct PortSnapshot {
    pub(crate) protocol: AppProtocol,
    pub(crate) service: String,
}

/// A guard that counts as an open connection of a port until it is dropped.
pub(crate) struct PortGuard {
    port: Arc<Port>,
}

impl PortConfig {
    /// Returns the TCP and the UDP port of one number.
    pub(crate) fn of(
        number: u16,
        published: PublishedPort,
        services: &Services,
    ) -> impl Iterator<Item = (PortKey, PortConfig)> {
        let PublishedPort {
            tcp,
            udp,
            tcp_service_id,
            tcp_service,
            udp_service,
            tcp_timeouts,
            udp_timeouts,
            tcp_host_ips,
            udp_host_ips,
        } = published;
        let tcp = tcp.map(|tcp| {
            let TcpPort { carries: protocol, backends } = tcp;
            let service_state = services.get(&tcp_service_id, &tcp_service);
            (
                (number, Transport::Tcp),
                PortConfig {
                    protocol,
                    service: tcp_service,
                    service_state,
                    backends,
                    timeouts: tcp_timeouts,
                    host_ips: tcp_host_ips,
                },
            )
        });
        let udp = udp.map(|backends| {
            let protocol = AppProtocol::Bytes;
            (
                (number, Transport::Udp),
                PortConfig {
                    protocol,
                    service: udp_service,
                    service_state: None,
                    backends,
                    timeouts: udp_timeouts,
                    host_ips: udp_host_ips,
                },
            )
        });
        tcp.into_iter().chain(udp)
    }
}

impl Port {
    pub(crate) fn new(key: PortKey, config: PortConfig, registry: Arc<BackendRegistry>) -> Port {
        let snapshot = PortSnapshot { protocol: config.protocol, service: String::new() };
        let port = Port::with_upstream(key, PortKind::Published, snapshot, Arc::new(Upstream::new(registry)));
        port.replace(config);
        port
    }

    pub(crate) fn with_upstream(
        key: PortKey,
        kind: PortKind,
        snapshot: PortSnapshot,
        upstream: Arc<Upstream>,
    ) -> Port {
        Port {
            key,
            kind,
            timeouts: PortTimeouts::default(),
            upstream,
            snapshot: RwLock::new(Arc::new(snapshot)),
            changes: watch::Sender::new(()),
            active: AtomicUsize::new(0),
            total: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            http: OnceLock::new(),
        }
    }

    pub(crate) fn redirect(&self) -> Option<&Redirect> {
        if let PortKind::Redirected(redirect) = &self.kind { Some(redirect) } else { None }
    }

    /// Returns the watch over the address of a client that is a container.
    pub(crate) fn address_watch(&self) -> Option<AddressWatch> {
        self.redirect().map(|redirect| redirect.address_watch.clone())
    }

    /// Returns the number that clients connect to.
    pub(crate) fn number(&self) -> u16 {
        self.redirect().map_or(self.key.0, |redirect| redirect.port)
    }

    /// Returns the namespace from which backends are reached.
    pub(crate) fn namespace(&self) -> Namespace {
        self.redirect().map_or(Namespace::Worker, |redirect| Namespace::Container(redirect.container_id()))
    }

    /// Returns `true` if HTTP clients have to reconnect, since their virtual IP is no longer proxied.
    pub(crate) fn is_closing(&self) -> bool {
        self.redirect().is_some_and(Redirect::is_removed)
    }

    /// Waits until [`Port::is_closing`].
    pub(crate) async fn closing(&self) {
        match self.redirect() {
            Some(redirect) => redirect.removed().await,
            None => std::future::pending().await,
        }
    }

    /// Replaces the backends; one that stays keeps its counters and connections.
    pub(crate) fn replace(&self, config: PortConfig) {
        self.timeouts.set(config.timeouts);
        let snapshot = PortSnapshot { protocol: config.protocol, service: config.service };
        *self.snapshot.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(snapshot);
        self.upstream.replace(config.service_state, config.backends);
        self.changes.send_replace(());
    }

    /// Adds and removes backends; the others stay as they are.
    pub(crate) fn apply_delta(&self, removed: &[Backend], added: &[Backend]) {
        self.upstream.apply_delta(removed, added);
        self.changes.send_replace(());
    }

    /// Drains all backends and rejects waiting clients, as the port is in no table any more.
    pub(crate) fn end(&self) {
        self.upstream.replace(None, Vec::new());
        self.changes.send_replace(());
    }

    /// Returns a receiver that is notified of every change.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns the current snapshot.
    pub(crate) fn snapshot(&self) -> Arc<PortSnapshot> {
        self.snapshot.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn track_connection(self: &Arc<Self>) -> PortGuard {
        self.active.fetch_add(1, Ordering::Relaxed);
        self.total.fetch_add(1, Ordering::Relaxed);
        PortGuard { port: self.clone() }
    }

    /// Returns the number of open connections.
    pub(crate) fn active(&self) -> usize {
        self.active.load(Ordering::Relaxed)
    }

    pub(crate) fn count_refused(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn http_metrics(&self) -> &HttpMetrics {
        self.http.get_or_init(HttpMetrics::default)
    }

    pub(crate) fn counters(&self) -> PortCounters {
        let UpstreamCounters { bytes_in, bytes_out, backends } = self.upstream.counters();
        PortCounters {
            port: self.key.0,
            transport: self.key.1,
            service: self.snapshot().service.clone(),
            active: self.active.load(Ordering::Relaxed),
            total: self.total.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
            bytes_in,
            bytes_out,
            http: self.http.get().map(HttpMetrics::counters),
            backends,
        }
    }
}

impl PortGuard {
    pub(crate) fn port(&self) -> &Arc<Port> {
        &self.port
    }
}

impl Drop for PortGuard {
    fn drop(&mut self) {
        self.port.active.fetch_sub(1, Ordering::Relaxed);
    }
}
