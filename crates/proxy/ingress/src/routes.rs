//! The runtime state of routes: the router, the certificates, and the backends of each service.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use load_balancer::BackendRegistry;
use route::Route;
use router::{Certificates, Pem, Router};

use crate::port::{Port, PortConfig};
use crate::{AppProtocol, Backend, PortCounters, RouteDelta, RoutedService, Routing, Timeouts, Transport};

/// The routes of the last table, shared by all worker threads.
#[derive(Default)]
pub(crate) struct Routes {
    snapshot: RwLock<Arc<RoutesSnapshot>>,
    upstreams: Mutex<Upstreams>,
}

/// An immutable snapshot of the routes. The upstream of a route is a [`Port`] without listeners.
#[derive(Default)]
pub(crate) struct RoutesSnapshot {
    pub(crate) router: Router<Port>,
    pub(crate) certificates: Certificates,
}

/// The upstreams by the id of their service.
type Upstreams = BTreeMap<String, BTreeMap<UpstreamKey, Arc<Port>>>;

/// The port of the clients, by which metrics are told apart, and that of the containers.
type UpstreamKey = (u16, u16);

impl Routes {
    pub(crate) fn snapshot(&self) -> Arc<RoutesSnapshot> {
        self.snapshot.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the routes. Backends that stay keep their counters and connections.
    pub(crate) fn apply(&self, routing: Routing, registry: &Arc<BackendRegistry>) {
        let Routing { services, mut certificates } = routing;
        let mut upstreams = self.upstreams();
        let mut removed = std::mem::take(&mut *upstreams);
        let mut routes = Vec::new();
        for (id, service) in services {
            let ports = update_upstreams(&id, &service, removed.entry(id.clone()).or_default(), registry);
            for route in service.routes {
                if !route.certificate_secrets.is_empty() {
                    certificates.entry(route.host.to_string()).or_default().pem =
                        Some(pem(&route, &service.secrets));
                }
                let upstream = ports[&upstream_key(&route)].clone();
                routes.push((route, upstream));
            }
            upstreams.insert(id, ports);
        }
        let previous = self.snapshot();
        let (router, certificates) =
            (previous.router.with_routes(routes), previous.certificates.with_hosts(certificates));
        *self.snapshot.write().unwrap_or_else(PoisonError::into_inner) =
            Arc::new(RoutesSnapshot { router, certificates });
        removed.values().flat_map(BTreeMap::values).for_each(|port| port.end());
    }

    pub(crate) fn apply_deltas(&self, deltas: &[RouteDelta]) {
        let upstreams = self.upstreams();
        for RouteDelta { service, removed, added } in deltas {
            for ((_, target), port) in upstreams.get(service).into_iter().flatten() {
                port.apply_delta(&with_port(removed, *target), &with_port(added, *target));
            }
        }
    }

    pub(crate) fn counters(&self) -> Vec<PortCounters> {
        self.upstreams().values().flat_map(BTreeMap::values).map(|port| port.counters()).collect()
    }

    fn upstreams(&self) -> MutexGuard<'_, Upstreams> {
        // The next table replaces the whole map.
        self.upstreams.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Routes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Routes").finish_non_exhaustive()
    }
}

/// Returns the upstreams of a service. Those that it had before are taken out of `previous`.
fn update_upstreams(
    id: &str,
    service: &RoutedService,
    previous: &mut BTreeMap<UpstreamKey, Arc<Port>>,
    registry: &Arc<BackendRegistry>,
) -> BTreeMap<UpstreamKey, Arc<Port>> {
    let keys: BTreeSet<UpstreamKey> = service.routes.iter().map(upstream_key).collect();
    let upstream = |key: &UpstreamKey| {
        let (published, target) = *key;
        // The name and the published port identify the series of metrics.
        let is_ambiguous = keys.iter().any(|other| other.0 == published && other.1 != target);
        let name = if is_ambiguous { format!("{}:{target}", service.name) } else { service.name.clone() };
        let backends = with_port(&service.backends, target);
        let config = PortConfig {
            protocol: AppProtocol::Http,
            service: name,
            service_state: registry.services.get(id, &service.name),
            backends,
            timeouts: Timeouts::default(),
            host_ips: Default::default(),
        };
        let port = match previous.remove(key) {
            Some(port) => {
                port.replace(config);
                port
            }
            None => Arc::new(Port::new((published, Transport::Tcp), config, registry.clone())),
        };
        (*key, port)
    };
    keys.iter().map(upstream).collect()
}

fn upstream_key(route: &Route) -> UpstreamKey {
    (route.scheme.port(), route.port)
}

fn with_port(backends: &[Backend], port: u16) -> Vec<Backend> {
    let with_port = |backend: &Backend| Backend {
        address: SocketAddr::new(backend.address.ip(), port),
        ..backend.clone()
    };
    backends.iter().map(with_port).collect()
}

/// Returns the content of the secrets of a route.
fn pem(route: &Route, secrets: &BTreeMap<String, Pem>) -> Pem {
    let files = route.certificate_secrets.iter().filter_map(|name| secrets.get(name));
    Pem(files.map(|file| file.0.as_str()).collect::<Vec<_>>().join("\n"))
}
