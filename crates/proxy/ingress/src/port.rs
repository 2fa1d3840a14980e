//! The runtime state of one published port: its current backends and its counters.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use load_balancer::{BackendRegistry, Service, Services, Upstream, UpstreamCounters};
use tokio::sync::watch;

use crate::http_metrics::HttpMetrics;
use crate::timeouts::PortTimeouts;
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
}

/// A published port, shared by all worker threads.
#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) key: PortKey,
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
        let PublishedPort { tcp, udp, tcp_service_id, tcp_service, udp_service, tcp_timeouts, udp_timeouts } =
            published;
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
                },
            )
        });
        tcp.into_iter().chain(udp)
    }
}

impl Port {
    pub(crate) fn new(key: PortKey, config: PortConfig, registry: Arc<BackendRegistry>) -> Port {
        let port = Port {
            key,
            timeouts: PortTimeouts::default(),
            upstream: Arc::new(Upstream::new(registry)),
            snapshot: RwLock::new(Arc::new(PortSnapshot {
                protocol: config.protocol,
                service: String::new(),
            })),
            changes: watch::Sender::new(()),
            active: AtomicUsize::new(0),
            total: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            http: OnceLock::new(),
        };
        port.replace(config);
        port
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
