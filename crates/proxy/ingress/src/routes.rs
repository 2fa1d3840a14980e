//! The runtime state of routes: the router, the certificates, and the backends of each service.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};

use crate::telemetry::AccessLog;
use load_balancer::BackendRegistry;
use route::{Route, Scheme};
use router::forwarded::Trust;
use router::{Certificates, HostCertificate, Pem, Router};

use crate::http::Health;
use crate::port::{Port, PortConfig};
use crate::removed_hosts::RemovedHosts;
use crate::table::RoutingChange;
use crate::{
    AppProtocol, Backend, PortCounters, PortMove, RouteDelta, RoutedService, Routing, Timeouts, Transport,
    table,
};

/// The routes of the last table, shared by all worker threads.
#[derive(Default, derive_more::Debug)]
#[debug("Routes {{ .. }}")]
pub(crate) struct Routes {
    pub(crate) trust: Trust,
    pub(crate) health: Health,
    pub(crate) access_log: OnceLock<Arc<AccessLog>>,
    pub(crate) removed_hosts: RemovedHosts,
    snapshot: RwLock<Arc<RoutesSnapshot>>,
    sources: Mutex<Sources>,
}

/// An immutable snapshot of the routes. The upstream of a route is a [`Port`] without listeners.
#[derive(Default)]
pub(crate) struct RoutesSnapshot {
    pub(crate) router: Router<Port>,
    pub(crate) certificates: Certificates,
    named: NamedUpstreams,
    /// The names in lower case of the services that have a route with TLS.
    tls_services: imbl::HashSet<String>,
}

/// The upstreams that speak HTTP, by the name of their service in lower case and the port of its containers.
type NamedUpstreams = imbl::HashMap<(String, u16), Arc<Port>>;

/// What the snapshot is built from. A change rebuilds only the hosts that it affects.
#[derive(Default)]
struct Sources {
    /// By the id of the service.
    upstreams: BTreeMap<String, ServiceUpstreams>,
    /// The routes by their host, and then by the id of their service.
    hosts: BTreeMap<String, BTreeMap<String, HostRoutes>>,
    /// The certificates from ACME, by host.
    certificates: BTreeMap<String, HostCertificate>,
    named: NamedUpstreams,
    tls_services: imbl::HashSet<String>,
}

#[derive(Default)]
struct ServiceUpstreams {
    name: String,
    ports: BTreeMap<UpstreamKey, Arc<Port>>,
    port_moves: Vec<PortMove>,
    hosts: BTreeSet<String>,
}

/// What one service has for one host.
#[derive(Default)]
struct HostRoutes {
    routes: Vec<(Route, Arc<Port>)>,
    /// The certificate from its secrets.
    pem: Option<Pem>,
}

/// The port of the clients, by which metrics are told apart, and that of the containers.
type UpstreamKey = (u16, u16);

impl Routes {
    pub(crate) fn snapshot(&self) -> Arc<RoutesSnapshot> {
        self.snapshot.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns an upstream of the service with this name, if it has a route to this port of its containers.
    pub(crate) fn upstream_of(&self, service_name: &str, port: u16) -> Option<Arc<Port>> {
        self.snapshot().named.get(&(service_name.to_lowercase(), port)).cloned()
    }

    /// Returns the HTTP route of a service that fits a path best, even if none matches, with its upstream.
    pub(crate) fn route_for_probe(&self, service_id: &str, path: &str) -> Option<(Route, Arc<Port>)> {
        let sources = self.sources();
        let hosts = sources.upstreams.get(service_id)?.hosts.iter();
        let routes =
            hosts.filter_map(|host| sources.hosts.get(host)?.get(service_id)).flat_map(|it| &it.routes);
        let best = routes.filter(|(route, _)| route.scheme != Scheme::Tls).min_by_key(|(route, _)| {
            let matched = route.path.matches(path.as_bytes()).then_some(route.path.path.len());
            (Reverse(matched), route.host.is_wildcard(), route.scheme == Scheme::Http)
        });
        best.cloned()
    }

    /// Replaces the routes. Backends that stay keep their counters and connections.
    pub(crate) fn apply(&self, routing: Routing, registry: &Arc<BackendRegistry>) {
        self.trust.replace(routing.trusted_proxies.clone());
        self.health.replace(routing.health);
        let sources = self.sources();
        let services = sources.upstreams.keys().cloned().collect();
        let certificates = sources.certificates.keys().cloned().collect();
        drop(sources);
        self.change(RoutingChange::new(routing, services, certificates), registry);
    }

    /// Does the same for single services and certificates. Requests see either none or all of the change.
    pub(crate) fn change(&self, change: RoutingChange, registry: &Arc<BackendRegistry>) {
        let mut sources = self.sources();
        let mut hosts: BTreeSet<String> = change.certificates.keys().cloned().collect();
        table::apply_entries(&mut sources.certificates, change.certificates);
        let mut removed = Vec::new();
        // All are removed first, since a new service may have the name of a removed one.
        let replaced: Vec<_> = change.services.keys().map(|id| sources.remove(id)).collect();
        for ((id, service), mut previous) in change.services.into_iter().zip(replaced) {
            if let Some(service) = service {
                let ports = update_upstreams(&id, &service, &mut previous.ports, registry);
                hosts.extend(service.routes.iter().map(|route| route.host.to_string()));
                let port = ports.values().next().cloned();
                sources.insert(id, service, ports);
                if let Some(port) = port {
                    for host in previous.hosts.iter().filter(|host| !sources.hosts.contains_key(*host)) {
                        self.removed_hosts.insert(host, &port.upstream);
                    }
                }
            }
            hosts.extend(previous.hosts);
            removed.extend(previous.ports.into_values());
        }
        self.removed_hosts.retain(|host| !sources.hosts.contains_key(host));
        let previous = self.snapshot();
        let next = Arc::new(sources.rebuild(&previous, &hosts));
        *self.snapshot.write().unwrap_or_else(PoisonError::into_inner) = next;
        removed.iter().for_each(|port| port.end());
    }

    pub(crate) fn apply_deltas(&self, deltas: &[RouteDelta]) {
        let sources = self.sources();
        for RouteDelta { service, removed, added } in deltas {
            let Some(ServiceUpstreams { ports, port_moves, .. }) = sources.upstreams.get(service) else {
                continue;
            };
            for ((_, target), port) in ports {
                port.apply_delta(
                    &with_port(removed, *target, port_moves),
                    &with_port(added, *target, port_moves),
                );
            }
        }
    }

    pub(crate) fn counters(&self) -> Vec<PortCounters> {
        self.sources()
            .upstreams
            .values()
            .flat_map(|it| it.ports.values())
            .map(|port| port.counters())
            .collect()
    }

    fn sources(&self) -> MutexGuard<'_, Sources> {
        // The next table replaces every entry.
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RoutesSnapshot {
    /// Returns `true` if the service of an upstream has a route with TLS.
    pub(crate) fn has_tls_route(&self, upstream: &Port) -> bool {
        self.tls_services.contains(&service_name(&upstream.snapshot().service).to_lowercase())
    }
}

impl Sources {
    fn insert(&mut self, id: String, service: RoutedService, ports: BTreeMap<UpstreamKey, Arc<Port>>) {
        let hosts = service.routes.iter().map(|route| route.host.to_string()).collect();
        let name = service.name.to_lowercase();
        for route in service.routes {
            let entry = self.hosts.entry(route.host.to_string()).or_default().entry(id.clone()).or_default();
            if !route.certificate_secrets.is_empty() {
                entry.pem = Some(pem(&route, &service.secrets));
            }
            let upstream = ports[&upstream_key(&route)].clone();
            if route.scheme != Scheme::Tls {
                self.named.insert((name.clone(), route.port), upstream.clone());
            }
            if route.scheme != Scheme::Http {
                self.tls_services.insert(name.clone());
            }
            entry.routes.push((route, upstream));
        }
        self.upstreams.insert(id, ServiceUpstreams { name, ports, port_moves: service.port_moves, hosts });
    }

    fn remove(&mut self, id: &str) -> ServiceUpstreams {
        let removed = self.upstreams.remove(id).unwrap_or_default();
        self.tls_services.remove(&removed.name);
        for (_, port) in removed.ports.keys() {
            self.named.remove(&(removed.name.clone(), *port));
        }
        for host in &removed.hosts {
            let Some(services) = self.hosts.get_mut(host) else { continue };
            services.remove(id);
            if services.is_empty() {
                self.hosts.remove(host);
            }
        }
        removed
    }

    fn of_host(&self, host: &str) -> impl DoubleEndedIterator<Item = &HostRoutes> {
        self.hosts.get(host).into_iter().flat_map(BTreeMap::values)
    }

    /// Returns a snapshot in which these hosts are up to date.
    fn rebuild(&self, previous: &RoutesSnapshot, hosts: &BTreeSet<String>) -> RoutesSnapshot {
        let routes = hosts.iter().flat_map(|host| self.of_host(host)).flat_map(|it| &it.routes);
        let mut router = previous.router.with_routes(routes.cloned());
        hosts.iter().filter(|host| !self.hosts.contains_key(*host)).for_each(|host| router.remove_host(host));
        let certificates = hosts.iter().map(|host| {
            let mut certificate = self.certificates.get(host).cloned().unwrap_or_default();
            certificate.pem = self.of_host(host).rev().find_map(|it| it.pem.clone()).or(certificate.pem);
            (host.clone(), certificate)
        });
        RoutesSnapshot {
            router,
            certificates: previous.certificates.with_hosts(certificates.collect()),
            named: self.named.clone(),
            tls_services: self.tls_services.clone(),
        }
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
        let backends = with_port(&service.backends, target, &service.port_moves);
        let config = PortConfig {
            protocol: AppProtocol::Http,
            service: name,
            service_state: registry.services.get(id, &service.name),
            backends,
            timeouts: Timeouts::default(),
            host_ips: Default::default(),
        };
        // The requests of a route that moves to another port keep their upstream.
        let moved = service.port_moves.iter().find(|it| it.target == target).map(|it| (published, it.former));
        let moved = moved.filter(|former| !keys.contains(former));
        let port = match previous.remove(key).or_else(|| previous.remove(&moved?)) {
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

/// The upstreams of a service with several ports are named `SERVICE:PORT`.
pub(crate) fn service_name(upstream_name: &str) -> &str {
    upstream_name.split(':').next().unwrap_or_default()
}

fn upstream_key(route: &Route) -> UpstreamKey {
    (route.scheme.port(), route.port)
}

fn with_port(backends: &[Backend], target: u16, moves: &[PortMove]) -> Vec<Backend> {
    let with_port = |backend: &Backend| {
        let moved = moves.iter().find(|it| (it.version, it.target) == (backend.version, target));
        let address = SocketAddr::new(backend.address.ip(), moved.map_or(target, |it| it.former));
        Backend { address, ..backend.clone() }
    };
    backends.iter().map(with_port).collect()
}

/// Returns the content of the secrets of a route.
fn pem(route: &Route, secrets: &BTreeMap<String, Pem>) -> Pem {
    let files = route.certificate_secrets.iter().filter_map(|name| secrets.get(name));
    Pem(files.map(|file| file.0.as_str()).collect::<Vec<_>>().join("\n"))
}
