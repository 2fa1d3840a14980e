//! The runtime state of one published port: its current backends and its counters.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};

use load_balancer::{BackendGuard, BackendRegistry, Candidate, PoolMember, TriedBackends, choose};
use tokio::sync::watch;

use crate::http_metrics::HttpMetrics;
use crate::timeouts::PortTimeouts;
use crate::{
    AppProtocol, Backend, BackendCounters, PortCounters, PublishedPort, TcpPort, Timeouts, Transport,
};

/// The number and the transport protocol of a port.
pub(crate) type PortKey = (u16, Transport);

/// The configuration of one port in the table.
#[derive(Debug, Clone)]
pub(crate) struct PortConfig {
    pub(crate) protocol: AppProtocol,
    /// The name of the service, for metrics and traces.
    pub(crate) service: String,
    pub(crate) backends: Vec<Backend>,
    pub(crate) timeouts: Timeouts,
}

/// A published port, shared by all worker threads.
#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) key: PortKey,
    pub(crate) timeouts: PortTimeouts,
    registry: Arc<BackendRegistry>,
    snapshot: RwLock<Arc<PortSnapshot>>,
    /// Notified of every new snapshot.
    changes: watch::Sender<()>,
    active: AtomicUsize,
    total: AtomicU64,
    refused: AtomicU64,
    removed_backends: Mutex<RemovedBackends>,
    /// Created with the first request.
    http: OnceLock<HttpMetrics>,
}

/// The traffic of backends that are no longer in the table. It still belongs to the port, whose counters never decrease.
#[derive(Debug, Default)]
struct RemovedBackends {
    bytes_in: u64,
    bytes_out: u64,
    /// Those that may still have traffic.
    draining: Vec<Arc<PoolMember>>,
}

/// An immutable snapshot of a port's configuration, replaced as a whole.
#[derive(Debug)]
pub(crate) struct PortSnapshot {
    pub(crate) protocol: AppProtocol,
    pub(crate) service: String,
    members: Box<[Arc<PoolMember>]>,
}

/// A guard that counts as an open connection of a port until it is dropped.
pub(crate) struct PortGuard {
    port: Arc<Port>,
}

impl PortConfig {
    /// Returns the TCP and the UDP port of one number.
    pub(crate) fn of(number: u16, published: PublishedPort) -> impl Iterator<Item = (PortKey, PortConfig)> {
        let PublishedPort { tcp, udp, tcp_service, udp_service, tcp_timeouts, udp_timeouts } = published;
        let tcp = tcp.map(|tcp| {
            let TcpPort { carries: protocol, backends } = tcp;
            (
                (number, Transport::Tcp),
                PortConfig { protocol, service: tcp_service, backends, timeouts: tcp_timeouts },
            )
        });
        let udp = udp.map(|backends| {
            let protocol = AppProtocol::Bytes;
            (
                (number, Transport::Udp),
                PortConfig { protocol, service: udp_service, backends, timeouts: udp_timeouts },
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
            registry,
            snapshot: RwLock::new(Arc::new(PortSnapshot {
                protocol: config.protocol,
                service: String::new(),
                members: Box::new([]),
            })),
            changes: watch::Sender::new(()),
            active: AtomicUsize::new(0),
            total: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            removed_backends: Mutex::default(),
            http: OnceLock::new(),
        };
        port.replace(config);
        port
    }

    /// Replaces the backends; one that stays keeps its counters and connections.
    pub(crate) fn replace(&self, config: PortConfig) {
        self.timeouts.set(config.timeouts);
        let previous = self.snapshot();
        let mut previous_members: BTreeMap<&Backend, &Arc<PoolMember>> =
            previous.members.iter().map(|member| (&member.backend, member)).collect();
        let members = config.backends.into_iter().map(|backend| match previous_members.remove(&backend) {
            Some(member) => member.clone(),
            None => self.registry.register(backend),
        });
        let plan =
            PortSnapshot { protocol: config.protocol, service: config.service, members: members.collect() };
        self.install(plan, previous_members.into_values());
    }

    /// Adds and removes backends; the others stay as they are. Copies one pointer for each.
    pub(crate) fn apply_delta(&self, removed: &[Backend], added: &[Backend]) {
        let previous = self.snapshot();
        let is_removed = |member: &&Arc<PoolMember>| removed.contains(&member.backend);
        let (removed, remaining): (Vec<_>, Vec<_>) = previous.members.iter().partition(is_removed);
        let added = added.iter().map(|backend| self.registry.register(backend.clone()));
        let members = remaining.into_iter().cloned().chain(added).collect();
        let service = previous.service.clone();
        self.install(PortSnapshot { protocol: previous.protocol, service, members }, removed);
    }

    /// Installs a new snapshot, and drains the backends that are no longer in it.
    fn install<'m>(&self, plan: PortSnapshot, removed: impl IntoIterator<Item = &'m Arc<PoolMember>>) {
        *self.snapshot.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(plan);
        let mut removed_backends = self.removed_backends();
        for member in removed {
            member.start_draining();
            removed_backends.draining.push(member.clone());
        }
        removed_backends.collect_drained();
        drop(removed_backends);
        self.changes.send_replace(());
    }

    /// Drains all backends, as the port is in no table any more.
    pub(crate) fn end(&self) {
        let last = self.snapshot();
        let service = last.service.clone();
        self.install(PortSnapshot { protocol: last.protocol, service, members: Box::new([]) }, &last.members);
    }

    /// Returns a receiver that is notified of every new snapshot.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns the current snapshot.
    pub(crate) fn snapshot(&self) -> Arc<PortSnapshot> {
        self.snapshot.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Picks a backend that is not in `tried` and adds it there. Returns `None` if none is left.
    pub(crate) fn pick(&self, tried: &mut TriedBackends) -> Option<BackendGuard> {
        while !tried.is_full() {
            let plan = self.snapshot();
            let members = &plan.members;
            let state = |index: usize| {
                let member = &members[index];
                if tried.contains(member.id) { Candidate::Tried } else { member.state() }
            };
            let index = choose(members.len(), state, |below| rand::random_range(0..below))?;
            tried.add(members[index].id);
            // A backend may start draining at this moment; the next iteration reads the new snapshot.
            if let Some(guard) = members[index].begin() {
                return Some(guard);
            }
        }
        None
    }

    /// Returns a backend that was chosen before and adds it to `tried`, or else picks one.
    pub(crate) fn pick_after(
        &self,
        chosen: Option<BackendGuard>,
        tried: &mut TriedBackends,
    ) -> Option<BackendGuard> {
        chosen.inspect(|chosen| tried.add(chosen.member().id)).or_else(|| self.pick(tried))
    }

    /// Picks the backend of a task, unless it is ejected.
    pub(crate) fn pick_task(&self, task: &[u8]) -> Option<BackendGuard> {
        let snapshot = self.snapshot();
        let member = snapshot.members.iter().find(|member| member.backend.task.as_bytes() == task)?;
        matches!(member.state(), Candidate::Available(_)).then(|| member.begin())?
    }

    pub(crate) fn has_backends(&self) -> bool {
        !self.snapshot().members.is_empty()
    }

    pub(crate) fn track_connection(self: &Arc<Self>) -> PortGuard {
        self.active.fetch_add(1, Ordering::Relaxed);
        self.total.fetch_add(1, Ordering::Relaxed);
        PortGuard { port: self.clone() }
    }

    fn removed_backends(&self) -> MutexGuard<'_, RemovedBackends> {
        self.removed_backends.lock().unwrap_or_else(PoisonError::into_inner)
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
        let mut removed = self.removed_backends();
        removed.collect_drained();
        let draining: Vec<BackendCounters> =
            removed.draining.iter().map(|member| member.counters()).collect();
        let snapshot = self.snapshot();
        let backends: Vec<BackendCounters> =
            snapshot.members.iter().map(|member| member.counters()).collect();
        let sum =
            |bytes: fn(&BackendCounters) -> u64| backends.iter().chain(&draining).map(bytes).sum::<u64>();
        PortCounters {
            port: self.key.0,
            transport: self.key.1,
            service: snapshot.service.clone(),
            active: self.active.load(Ordering::Relaxed),
            total: self.total.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
            bytes_in: removed.bytes_in + sum(|counters| counters.bytes_in),
            bytes_out: removed.bytes_out + sum(|counters| counters.bytes_out),
            http: self.http.get().map(HttpMetrics::counters),
            backends,
        }
    }
}

impl RemovedBackends {
    /// Adds up the traffic of backends without connections, and forgets them.
    fn collect_drained(&mut self) {
        for member in self.draining.extract_if(.., |member| member.active() == 0) {
            let BackendCounters { bytes_in, bytes_out, .. } = member.counters();
            self.bytes_in += bytes_in;
            self.bytes_out += bytes_out;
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

#[cfg(test)]
mod tests {
    use super::*;

    fn port_config(ports: &[u16]) -> PortConfig {
        let backend = |port: &u16| Backend::new(([127, 0, 0, 1], *port).into(), format!("t{port}"));
        PortConfig {
            protocol: AppProtocol::Bytes,
            service: String::new(),
            backends: ports.iter().map(backend).collect(),
            timeouts: Timeouts::default(),
        }
    }

    fn port(ports: &[u16]) -> Port {
        Port::new((80, Transport::Tcp), port_config(ports), Arc::default())
    }

    #[test]
    fn backend_that_stays_keeps_its_counters() {
        let port = port(&[1, 2]);
        let guard = port.snapshot().members[1].begin();

        port.replace(port_config(&[2, 3, 3]));

        let counters = port.counters().backends;
        let seen: Vec<_> = counters.iter().map(|found| (found.backend.address.port(), found.total)).collect();
        assert_eq!(seen, [(2, 1), (3, 0), (3, 0)]);
        drop(guard);
        assert_eq!(port.counters().backends[0].active, 0);
    }

    #[test]
    fn traffic_of_removed_backends_still_counts() {
        let port = port(&[1, 2]);
        let guard = port.snapshot().members[0].begin().unwrap();
        guard.count_in(10);

        port.replace(port_config(&[2]));
        guard.count_out(20);
        let while_draining = port.counters();
        drop(guard);

        for counters in [while_draining, port.counters(), port.counters()] {
            assert_eq!((counters.bytes_in, counters.bytes_out), (10, 20));
        }
        assert!(port.removed_backends().draining.is_empty());
    }

    #[test]
    fn backends_are_added_and_removed_without_affecting_the_rest() {
        let port = port(&[1, 2, 3]);
        let guard = port.snapshot().members[2].begin();
        let backends = |ports: &[u16]| port_config(ports).backends;

        let (removed, added) = (backends(&[2]), backends(&[4]));
        port.apply_delta(&removed, &added);

        let counters = port.counters().backends;
        let seen: Vec<_> = counters.iter().map(|found| (found.backend.address.port(), found.total)).collect();
        assert_eq!(seen, [(1, 0), (3, 1), (4, 0)]);
        drop(guard);
    }

    #[test]
    fn draining_backend_is_in_flight_until_its_last_use_ends() {
        let port = port(&[1, 2]);
        let mut tried = TriedBackends::default();
        tried.add(port.snapshot().members[1].id);
        let guard = port.pick(&mut tried).unwrap();
        assert_eq!(guard.backend().task, "t1");

        port.replace(port_config(&[2]));
        port.registry.prune();

        assert_eq!((port.registry.in_flight("t1"), port.registry.in_flight("t2")), (1, 0));
        drop(guard);
        port.registry.prune();
        assert_eq!(port.registry.in_flight("t1"), 0);
    }
}
