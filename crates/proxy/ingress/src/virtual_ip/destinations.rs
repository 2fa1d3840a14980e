//! The ports of the virtual IPs in the table, with their backends.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::{Duration, Instant};

use load_balancer::{BackendRegistry, Upstream};
use tokio::sync::watch;

use crate::{AppProtocol, Backend, VirtualIp, VirtualIpDelta};

/// Stands for the ports of a virtual IP that have no destination of their own.
const OTHER_PORTS: u16 = 0;
/// The time for which a removed destination serves connections that were redirected before, and are accepted only now.
const REMOVAL_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The destinations of all containers.
#[derive(Debug, Default)]
pub(crate) struct Destinations(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    /// By the key in the table, and by port.
    ports: BTreeMap<String, BTreeMap<u16, Arc<Destination>>>,
    /// The keys by network and address: subnets may overlap.
    keys: BTreeMap<String, BTreeMap<Ipv4Addr, String>>,
    /// The networks of each container.
    networks: BTreeMap<u64, Vec<String>>,
    /// The destinations of all other ports that have left the table with backends, as at the end of a planned gap.
    removed: Vec<(Arc<Destination>, Instant)>,
}

/// One HTTP port of a virtual IP, or all its other ports.
#[derive(Debug)]
pub(super) struct Destination {
    network: String,
    address: Ipv4Addr,
    pub(super) protocol: AppProtocol,
    pub(super) service: String,
    pub(super) upstream: Arc<Upstream>,
    /// It has left the table. HTTP clients are made to reconnect, and the last backends serve them until then.
    pub(super) is_removed: watch::Sender<bool>,
}

impl Destinations {
    pub(crate) fn apply(&self, virtual_ips: BTreeMap<String, VirtualIp>, registry: &Arc<BackendRegistry>) {
        self.0.send_modify(|state| {
            let previous = std::mem::take(&mut state.ports);
            state.keys.clear();
            state.replace(previous, virtual_ips, registry);
        });
    }

    /// Replaces some virtual IPs, and leaves all others as they are.
    pub(crate) fn change(
        &self,
        before: &BTreeMap<String, VirtualIp>,
        after: BTreeMap<String, VirtualIp>,
        registry: &Arc<BackendRegistry>,
    ) {
        self.0.send_modify(|state| {
            for VirtualIp { network, address, .. } in before.values() {
                if let Some(keys) = state.keys.get_mut(network) {
                    keys.remove(address);
                }
            }
            let previous = before.keys().filter_map(|key| state.ports.remove_entry(key)).collect();
            state.replace(previous, after, registry);
        });
    }

    pub(crate) fn apply_deltas(&self, deltas: &[VirtualIpDelta]) {
        let state = self.0.borrow();
        for VirtualIpDelta { key, removed, added } in deltas {
            for (port, destination) in state.ports.get(key).into_iter().flatten() {
                destination.upstream.apply_delta(&at_port(removed, *port), &at_port(added, *port));
            }
        }
    }

    pub(super) fn set_networks(&self, container: u64, networks: Vec<String>) {
        self.0.send_modify(|state| drop(state.networks.insert(container, networks)));
    }

    pub(super) fn remove_container(&self, container: u64) {
        self.0.send_modify(|state| drop(state.networks.remove(&container)));
    }

    /// Waits until an address is a destination on a network of the container.
    pub(super) async fn find(&self, container: u64, address: SocketAddrV4) -> Option<Arc<Destination>> {
        let mut changes = self.0.subscribe();
        let state = changes.wait_for(|state| state.find(container, address).is_some()).await.ok()?;
        state.find(container, address).cloned()
    }
}

impl State {
    /// Adds virtual IPs, which continue the destinations in `previous`. The rest of these ends.
    fn replace(
        &mut self,
        mut previous: BTreeMap<String, BTreeMap<u16, Arc<Destination>>>,
        virtual_ips: BTreeMap<String, VirtualIp>,
        registry: &Arc<BackendRegistry>,
    ) {
        for (key, virtual_ip) in virtual_ips {
            let VirtualIp { network, address, service_id, service, http_ports, has_all_ports, backends } =
                &virtual_ip;
            let ports = http_ports.iter().copied().chain(has_all_ports.then_some(OTHER_PORTS)).map(|port| {
                let kept = previous.get_mut(&key).and_then(|ports| ports.remove(&port));
                let destination = kept.unwrap_or_else(|| Destination::new(port, &virtual_ip, registry));
                destination
                    .upstream
                    .replace(registry.services.get(service_id, service), at_port(backends, port));
                (port, destination)
            });
            self.ports.insert(key.clone(), ports.collect());
            self.keys.entry(network.clone()).or_default().insert(*address, key);
        }
        self.removed.retain(|(_, removed_at)| removed_at.elapsed() < REMOVAL_GRACE_PERIOD);
        for removed in previous.values().flat_map(BTreeMap::values) {
            removed.is_removed.send_replace(true);
            if !removed.upstream.has_backends() {
                // Held clients would wait for a backend that is never added.
                removed.upstream.replace(None, Vec::new());
            } else if removed.protocol == AppProtocol::Bytes {
                self.removed.push((removed.clone(), Instant::now()));
            }
        }
    }

    fn find(&self, container: u64, address: SocketAddrV4) -> Option<&Arc<Destination>> {
        // The last network comes first, as in the container's packet filter.
        let mut networks = self.networks.get(&container)?.iter().rev();
        networks.find_map(|network| {
            self.find_current(network, address).or_else(|| self.find_removed(network, address))
        })
    }

    fn find_current(&self, network: &str, address: SocketAddrV4) -> Option<&Arc<Destination>> {
        let ports = self.ports.get(self.keys.get(network)?.get(address.ip())?)?;
        ports.get(&address.port()).or_else(|| ports.get(&OTHER_PORTS))
    }

    fn find_removed(&self, network: &str, address: SocketAddrV4) -> Option<&Arc<Destination>> {
        let (destination, removed_at) =
            self.removed.iter().rfind(|(it, _)| it.network == network && it.address == *address.ip())?;
        (removed_at.elapsed() < REMOVAL_GRACE_PERIOD).then_some(destination)
    }
}

impl Destination {
    fn new(port: u16, virtual_ip: &VirtualIp, registry: &Arc<BackendRegistry>) -> Arc<Destination> {
        Arc::new(Destination {
            network: virtual_ip.network.clone(),
            address: virtual_ip.address,
            protocol: if port == OTHER_PORTS { AppProtocol::Bytes } else { AppProtocol::Http },
            service: virtual_ip.service.clone(),
            upstream: Arc::new(Upstream::new(registry.clone())),
            is_removed: watch::Sender::new(false),
        })
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        // Drains the backends, which closes their pooled connections.
        self.upstream.replace(None, Vec::new());
    }
}

fn at_port(backends: &[Backend], port: u16) -> Vec<Backend> {
    backends
        .iter()
        .map(|backend| Backend { address: SocketAddr::new(backend.address.ip(), port), ..backend.clone() })
        .collect()
}
