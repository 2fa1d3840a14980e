//! The published-port proxy of one node: accepts clients on published ports and load-balances them over replicas.
//!
//! [`Ingress::apply`] takes the [`Table`] of ports and the [`Backend`]s of each, opens and closes listeners, and
//! returns the ports that could not be opened as [`ListenError`]s; these are retried in the background. The unit of
//! load balancing depends on the port: a TCP connection, an HTTP request, or a UDP flow. Each goes to the less loaded
//! of two random backends (power of two choices); one that cannot be reached is replaced before the client notices. A
//! backend that is in no table any more is drained: it gets nothing new, and its idle connections are closed.
//!
//! The crate `load-balancer` makes that choice, under the [`Policy`] of the service.
//!
//! Ports for routes are shared by services: the crate `router` chooses one for each request by its host and path, after
//! TLS was terminated here.
//!
//! Listeners belong to the caller's network namespace. Connections to backends are made on worker threads, which
//! [`Config::on_thread_start`] may move to another namespace. For a [`VirtualIp`], both are in the namespace of the
//! calling container, which has a [`ContainerListener`].
//!
//! [`Ingress::counters`] has the metrics of each port. Once enabled, [`Ingress::take_spans`] returns traces of HTTP
//! requests, which continue those of their callers.
//!
//! The crate runs no health checks beside the connections it makes, never breaks established connections when the
//! table changes, and uses nothing of the kernel but sockets and their namespaces.

mod accept;
mod auth_client;
mod client_address;
mod client_stream;
mod coarse_timer;
mod connect;
mod counters;
mod datagram;
mod final_write;
mod http;
pub mod http1_client;
mod ingress;
mod listen;
mod port;
mod ports;
mod proxy_header;
mod read_buffer;
mod removed_hosts;
mod routes;
mod service_change;
mod splice;
mod stream;
mod table;
mod takeover;
mod telemetry;
mod timeouts;
mod tls;
mod update_probe;
mod virtual_ip;
mod worker;
mod worker_pool;
mod worker_state;

pub use crate::telemetry::{HttpCounters, Span};
pub use counters::PortCounters;
pub use ingress::{Config, Error, Ingress};
pub use load_balancer::{
    Backend, BackendCounters, HeldServices, Load, Policy, RequestOutcomes, Responses, Sample, ServiceCounters,
};
pub use route::{NodeHealth, TrustedProxies};
pub use router::forwarded::proxy_protocol::ProxyVersion;
pub use router::{HostCertificate, Pem};
pub use service_change::ServiceChange;
pub use table::{
    AppProtocol, EndpointDelta, ListenError, ListeningSockets, PortMove, PublishedPort, RouteDelta,
    RoutedService, Routing, Table, TcpPort, Timeouts, Transport, VirtualIp, VirtualIpDelta,
};
pub use takeover::{StartRedirect, TakeoverError};
pub use update_probe::VersionQuery;
pub use virtual_ip::ContainerListener;
