//! Conversion of published ports and routes to the table of the ingress proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use agent::{EndpointDelta, NetworkState};
use ingress::{
    AppProtocol, Backend, HostCertificate, Pem, Policy, ProxyVersion, RouteDelta, RoutedService, Routing,
    Table, TcpPort, Timeouts, Transport,
};
use model::{
    ForwardingMode, PortTimeouts, Protocol, ProxyProtocolVersion, SecretData, ServiceId, TrafficPolicy,
};

use crate::proxied_services;

/// Returns the table with the published ports of a state, and with those of the routes.
pub(crate) fn table(state: &NetworkState, routing: Routing) -> Table {
    let mut table = Table::default();
    let routes = routing.services.values().flat_map(|service| &service.routes);
    for port in routes.flat_map(|route| route.scheme.listen_ports()) {
        let carries =
            if *port == route::HTTP_PORT { AppProtocol::RoutedHttp } else { AppProtocol::RoutedHttps };
        table.ports.entry(*port).or_default().tcp = Some(TcpPort { carries, backends: Vec::new() });
    }
    if let Some(port) = routing.health.port {
        table.ports.entry(port).or_default().tcp =
            Some(TcpPort { carries: AppProtocol::Health, backends: Vec::new() });
    }
    table.routing = routing;
    add_services(&mut table, state);
    table
}

/// Returns the entries of the services in a restricted state, without the ports that all routes share.
pub(crate) fn part(state: &NetworkState) -> Table {
    let mut table = Table {
        routing: state.routing.as_ref().map(routing).unwrap_or_default(),
        virtual_ips: proxied_services::table_entries(proxied_services::virtual_ips(state)),
        ..Table::default()
    };
    add_services(&mut table, state);
    table
}

fn add_services(table: &mut Table, state: &NetworkState) {
    table.policies = policies(state);
    for port in &state.ports {
        let backends = port.backends.iter().map(backend).collect();
        let published = table.ports.entry(port.published).or_default();
        match port.protocol {
            Protocol::Tcp => {
                published.tcp = Some(TcpPort { carries: app_protocol(port.forwarding_mode), backends });
                published.tcp_service_id = port.service_id.to_string();
                published.tcp_service.clone_from(&port.service);
                published.tcp_timeouts = timeouts(port.timeouts);
                published.tcp_host_ips.extend(&port.host_ips);
            }
            Protocol::Udp => {
                published.udp = Some(backends);
                published.udp_service.clone_from(&port.service);
                published.udp_timeouts = timeouts(port.timeouts);
                published.udp_host_ips.extend(&port.host_ips);
            }
            // Rejected when the service is created.
            Protocol::Sctp => {}
        }
    }
}

pub(crate) fn policies(state: &NetworkState) -> BTreeMap<String, Policy> {
    let policies = state.policies.iter().map(|(service, assigned)| {
        let policy = Policy {
            holds_from_zero: assigned.holds_clients(),
            is_measured: assigned.is_autoscaled,
            ..policy(&assigned.traffic)
        };
        (service.to_string(), policy)
    });
    policies.collect()
}

/// Returns the policy of a service that is not autoscaled.
fn policy(traffic: &TrafficPolicy) -> Policy {
    let TrafficPolicy {
        max_concurrency,
        queue_length,
        queue_timeout,
        retries_delivered,
        outlier_errors,
        balanced_ports: _,
    } = *traffic;
    Policy {
        max_concurrency,
        queue_length,
        queue_timeout,
        retries_delivered,
        outlier_errors,
        holds_from_zero: false,
        is_measured: false,
    }
}

/// Returns the ports that the firewall has to admit.
pub(crate) fn service_ports(table: &Table) -> BTreeSet<(network::Protocol, u16)> {
    let is_external =
        |addresses: &BTreeSet<IpAddr>| addresses.is_empty() || !addresses.iter().all(IpAddr::is_loopback);
    let protocols = table.ports.iter().flat_map(|(number, port)| {
        let tcp = (port.tcp.is_some() && is_external(&port.tcp_host_ips))
            .then_some((network::Protocol::Tcp, *number));
        tcp.into_iter().chain(
            (port.udp.is_some() && is_external(&port.udp_host_ips))
                .then_some((network::Protocol::Udp, *number)),
        )
    });
    protocols.collect()
}

fn backend(backend: &agent::Backend) -> Backend {
    let address = SocketAddr::new(IpAddr::V4(backend.address), backend.port);
    let preserves_client_address =
        backend.preserves_client_address && network::supports_transparent_proxies();
    Backend {
        address,
        task: backend.task.to_string(),
        preserves_client_address,
        version: backend.spec_version.0,
        is_fallback: backend.is_fallback,
    }
}

pub(crate) fn port_delta(
    (port, protocol): (u16, Protocol),
    backends: &EndpointDelta<agent::Backend>,
) -> Option<ingress::EndpointDelta> {
    let transport = match protocol {
        Protocol::Tcp => Transport::Tcp,
        Protocol::Udp => Transport::Udp,
        Protocol::Sctp => return None,
    };
    let [removed, added] =
        [&backends.removed, &backends.added].map(|endpoints| endpoints.iter().map(backend).collect());
    Some(ingress::EndpointDelta { port, transport, removed, added })
}

pub(crate) fn route_delta(service: ServiceId, backends: &EndpointDelta<agent::Backend>) -> RouteDelta {
    let [removed, added] =
        [&backends.removed, &backends.added].map(|endpoints| endpoints.iter().map(backend).collect());
    RouteDelta { service: service.to_string(), removed, added }
}

pub(crate) fn routing(assigned: &agent::Routing) -> Routing {
    let mut routing = Routing {
        trusted_proxies: assigned.trusted_proxies.clone(),
        health: assigned.health,
        ..Routing::default()
    };
    for (assigned, backends) in &assigned.services {
        let name = assigned.service_name.clone();
        // Managers of a later release may accept options that this one lacks. Serving without them could be unsafe.
        let routes = assigned
            .labels
            .routes()
            .inspect_err(|error| tracing::warn!(service = name, %error, "cannot serve routes"));
        let secrets = assigned.secrets.iter().map(|(name, data)| (name.clone(), pem(data))).collect();
        let backends = backends.iter().map(backend).collect();
        let routes = route_resolution::assigned_routes(&routes.unwrap_or_default(), &assigned.definitions);
        let port_moves = assigned.port_moves.iter().map(port_move).collect();
        let service = RoutedService { name, routes, backends, port_moves, secrets };
        routing.services.insert(assigned.service.to_string(), service);
    }
    for assigned in &assigned.certificates {
        let certificate = HostCertificate {
            pem: assigned.pem.as_ref().map(pem),
            key_authorization: assigned.key_authorization.clone(),
        };
        routing.certificates.insert(assigned.host.clone(), certificate);
    }
    routing
}

fn port_move(&model::PortMove { version, former, target }: &model::PortMove) -> ingress::PortMove {
    ingress::PortMove { version: version.0, former, target }
}

fn pem(data: &SecretData) -> Pem {
    Pem(String::from_utf8_lossy(&data.0).into_owned())
}

fn timeouts(timeouts: PortTimeouts) -> Timeouts {
    let PortTimeouts { connect, header, idle, stream_idle } = timeouts;
    Timeouts { connect, header, idle, stream_idle }
}

fn app_protocol(forwarding_mode: ForwardingMode) -> AppProtocol {
    match forwarding_mode {
        ForwardingMode::Bytes => AppProtocol::Bytes,
        ForwardingMode::Http => AppProtocol::Http,
        ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V1) => {
            AppProtocol::ProxyProtocol(ProxyVersion::V1)
        }
        ForwardingMode::ProxyProtocol(ProxyProtocolVersion::V2) => {
            AppProtocol::ProxyProtocol(ProxyVersion::V2)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Managers send no policy for a service with the defaults, so that the proxy uses its own.
    #[test]
    fn proxy_and_model_have_the_same_default_policy() {
        assert_eq!(policy(&TrafficPolicy::default()), Policy::default());
    }
}
