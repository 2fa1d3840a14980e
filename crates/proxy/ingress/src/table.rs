//! The input of the proxy: published ports and their backends. It is also sent to the proxy's process as JSON, so
//! that the serialized names must stay.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::OwnedFd;
use std::time::Duration;

use load_balancer::{Backend, Policy};
use route::{NodeHealth, Route, TrustedProxies};
use router::forwarded::proxy_protocol::ProxyVersion;
use router::{HostCertificate, Pem};
use serde::{Deserialize, Serialize};

/// The published ports of the node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Table {
    /// The ports, by number.
    pub ports: BTreeMap<u16, PublishedPort>,
    #[serde(default)]
    pub routing: Routing,
    /// Subnets, each with its prefix length, whose addresses exist on every node. Backends could not answer such a client,
    /// and see the address of the proxy instead.
    #[serde(default)]
    pub local_subnets: Vec<(Ipv4Addr, u8)>,
    /// The policies of services, by id. Other services have the default policy.
    #[serde(default)]
    pub policies: BTreeMap<String, Policy>,
    /// The virtual IPs whose connections are redirected to the proxy, by any unique key.
    #[serde(default)]
    pub virtual_ips: BTreeMap<String, VirtualIp>,
}

/// The address of a service on a network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VirtualIp {
    pub network: String,
    pub address: Ipv4Addr,
    pub service_id: String,
    /// The name of the service, for metrics and traces.
    pub service: String,
    /// The ports on which each request is balanced.
    pub http_ports: BTreeSet<u16>,
    /// Connections to all other TCP ports are forwarded as they are.
    pub has_all_ports: bool,
    /// Their ports are ignored: a connection keeps the one that its client chose.
    pub backends: Vec<Backend>,
}

/// The backends that were added to and removed from a virtual IP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VirtualIpDelta {
    /// The key in [`Table::virtual_ips`].
    pub key: String,
    pub removed: Vec<Backend>,
    pub added: Vec<Backend>,
}

/// What the ports with [`AppProtocol::RoutedHttp`] and [`AppProtocol::RoutedHttps`] serve.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routing {
    /// The services with routes, by id.
    pub services: BTreeMap<String, RoutedService>,
    /// The certificates from ACME, by host.
    pub certificates: BTreeMap<String, HostCertificate>,
    #[serde(default)]
    pub trusted_proxies: TrustedProxies,
    #[serde(default)]
    pub health: NodeHealth,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutedService {
    /// The name, for metrics and traces.
    pub name: String,
    pub routes: Vec<Route>,
    /// Their ports are ignored: each route has its own.
    pub backends: Vec<Backend>,
    #[serde(default)]
    pub port_moves: Vec<PortMove>,
    /// The secrets with the certificates of its routes, by name.
    pub secrets: BTreeMap<String, Pem>,
}

/// The port on which the backends of an earlier version get the requests of the routes to a target port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortMove {
    pub version: u32,
    pub former: u16,
    pub target: u16,
}

/// Changes of single services and certificates of a [`Routing`].
pub(crate) struct RoutingChange {
    /// By id; `None` removes the routes of the service.
    pub services: BTreeMap<String, Option<RoutedService>>,
    /// By host; `None` removes the certificate.
    pub certificates: BTreeMap<String, Option<HostCertificate>>,
}

impl RoutingChange {
    /// Returns the change that removes services and certificates, and then adds or replaces those of `put`.
    pub fn new(put: Routing, removed_services: Vec<String>, removed_certificates: Vec<String>) -> Self {
        fn entries<V>(removed: Vec<String>, put: BTreeMap<String, V>) -> BTreeMap<String, Option<V>> {
            let mut entries: BTreeMap<_, _> = removed.into_iter().map(|key| (key, None)).collect();
            entries.extend(put.into_iter().map(|(key, value)| (key, Some(value))));
            entries
        }
        Self {
            services: entries(removed_services, put.services),
            certificates: entries(removed_certificates, put.certificates),
        }
    }
}

/// The backends that were added to and removed from a service with routes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteDelta {
    /// The id of the service.
    pub service: String,
    pub removed: Vec<Backend>,
    pub added: Vec<Backend>,
}

/// The TCP and the UDP port of one number.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishedPort {
    /// The TCP port; without backends it refuses its clients.
    pub tcp: Option<TcpPort>,
    /// The backends of the UDP port; without any, datagrams are dropped.
    pub udp: Option<Vec<Backend>>,
    /// The id of the service behind the TCP port. Without one, the port shares no state with others.
    #[serde(default)]
    pub tcp_service_id: String,
    /// The names of the services behind the two ports, for metrics and traces.
    #[serde(default)]
    pub tcp_service: String,
    #[serde(default)]
    pub udp_service: String,
    #[serde(default)]
    pub tcp_timeouts: Timeouts,
    #[serde(default)]
    pub udp_timeouts: Timeouts,
    /// The addresses on which the two ports are open; empty for all.
    #[serde(default)]
    pub tcp_host_ips: BTreeSet<IpAddr>,
    #[serde(default)]
    pub udp_host_ips: BTreeSet<IpAddr>,
}

/// The timeouts of a port. `None` stands for the default of the [`Config`](crate::Config), and zero for no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Timeouts {
    /// The time that a backend has to accept a connection.
    pub connect: Option<Duration>,
    /// The time that the head of an HTTP request may take.
    pub header: Option<Duration>,
    /// The time that an HTTP connection may be without a request, or a UDP flow without a datagram.
    pub idle: Option<Duration>,
    /// The time that an HTTP request may be without a byte in either direction.
    pub stream_idle: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TcpPort {
    pub carries: AppProtocol,
    pub backends: Vec<Backend>,
}

/// The protocol that clients of a port speak, which determines the unit of load balancing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum AppProtocol {
    /// Any protocol over TCP: a connection is forwarded as it is.
    #[default]
    Bytes,
    /// Any protocol over TCP, behind a PROXY protocol header with the client's address.
    #[serde(rename = "Announced")]
    ProxyProtocol(ProxyVersion),
    /// HTTP/1 and HTTP/2 without TLS: each request is balanced on its own.
    Http,
    /// The same for the routes of all services. The port has no backends of its own.
    RoutedHttp,
    /// The same with TLS.
    RoutedHttps,
    /// Health checks of load balancers, which the proxy answers itself.
    Health,
}

/// The backends that were added to and removed from a published port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointDelta {
    pub port: u16,
    pub transport: Transport,
    #[serde(rename = "gone")]
    pub removed: Vec<Backend>,
    #[serde(rename = "come")]
    pub added: Vec<Backend>,
}

/// The transport protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Transport {
    Tcp,
    Udp,
}

/// The listening sockets of a port on one address, to hand over to another process. Clients that connect while no process accepts
/// wait in the kernel's accept queue.
#[derive(Debug)]
pub struct ListeningSockets {
    pub port: u16,
    pub transport: Transport,
    /// One `SO_REUSEPORT` socket per worker.
    pub sockets: Vec<OwnedFd>,
}

/// The error of a published port that could not be opened. It is retried until it can.
#[derive(Debug, thiserror::Error)]
#[error("listen on published port {port}/{transport}")]
pub struct ListenError {
    pub port: u16,
    pub transport: Transport,
    #[source]
    pub error: io::Error,
}

impl Routing {
    /// Adds and removes backends of a service. Does nothing if it has no routes.
    pub fn apply_delta(&mut self, delta: &RouteDelta) {
        if let Some(service) = self.services.get_mut(&delta.service) {
            apply_delta(&mut service.backends, &delta.removed, &delta.added);
        }
    }
}

impl Table {
    /// Adds and removes backends of a virtual IP. Does nothing if it is not in the table.
    pub fn apply_virtual_ip_delta(&mut self, delta: &VirtualIpDelta) {
        if let Some(virtual_ip) = self.virtual_ips.get_mut(&delta.key) {
            apply_delta(&mut virtual_ip.backends, &delta.removed, &delta.added);
        }
    }

    /// Adds and removes backends of a port. Does nothing if the port is not published.
    pub fn apply_delta(&mut self, delta: &EndpointDelta) {
        let EndpointDelta { port, transport, removed, added } = delta;
        let Some(published) = self.ports.get_mut(port) else { return };
        let backends = match transport {
            Transport::Tcp => published.tcp.as_mut().map(|tcp| &mut tcp.backends),
            Transport::Udp => published.udp.as_mut(),
        };
        if let Some(backends) = backends {
            apply_delta(backends, removed, added);
        }
    }
}

pub(crate) fn apply_entries<V>(map: &mut BTreeMap<String, V>, entries: BTreeMap<String, Option<V>>) {
    for (key, value) in entries {
        match value {
            Some(value) => map.insert(key, value),
            None => map.remove(&key),
        };
    }
}

/// Removes backends from a list and adds others, in one pass over the list.
pub(crate) fn apply_delta(backends: &mut Vec<Backend>, removed: &[Backend], added: &[Backend]) {
    backends.retain(|backend| !removed.contains(backend));
    backends.extend_from_slice(added);
}

impl FromIterator<Backend> for PublishedPort {
    /// Publishes the backends on a TCP port with [`AppProtocol::Bytes`].
    fn from_iter<I: IntoIterator<Item = Backend>>(backends: I) -> PublishedPort {
        let tcp = TcpPort { carries: AppProtocol::Bytes, backends: backends.into_iter().collect() };
        PublishedPort { tcp: Some(tcp), ..PublishedPort::default() }
    }
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Transport::Tcp => "tcp",
            Transport::Udp => "udp",
        })
    }
}
