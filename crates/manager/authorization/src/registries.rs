//! The addresses from which nodes pull the images of other stacks. Whoever answers there chooses these images.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::DaemonPorts;

use crate::scope::Scope;

/// An address of a registry, a mirror or a proxy.
pub(crate) struct Registry {
    pub host: String,
    pub port: u16,
    /// `true` if the host is known to be a node. Other names may lead to one too.
    pub is_on_nodes: bool,
    /// What is pulled from there, for messages.
    pub images: String,
}

pub(crate) fn of_other_stacks(scope: Scope<'_>) -> Vec<Registry> {
    let addresses = scope.view.nodes().filter_map(|node| Some(node.status.address?.to_string()));
    let hostnames =
        scope.view.nodes().filter_map(|node| Some(node.description.as_ref()?.hostname.to_lowercase()));
    let nodes: BTreeSet<String> = addresses.chain(hostnames).collect();
    let mut registries = Vec::new();
    let mut add = |address: &str, images: String| {
        let (host, ports) = host_and_ports(address);
        let is_on_nodes = may_be_loopback(&host) || nodes.contains(&host);
        let registry = |port| Registry { host: host.clone(), port, is_on_nodes, images: images.clone() };
        registries.extend(ports.into_iter().map(registry));
    };
    for registry in scope.view.image_registries() {
        let mut services = scope.view.services_pulling_from(registry);
        if let Some(service) = services.find(|other| !scope.includes(&other.spec.labels)) {
            add(registry, format!("an image of the service {}", service.spec.name));
        }
    }
    // Whoever answers there also gets the password, which not even the users of its stacks may know.
    for login in scope.view.registry_logins() {
        add(&login.registry, "with credentials of the cluster".to_owned());
    }
    if scope.is_restricted() {
        let mirrors: BTreeSet<String> =
            scope.view.nodes().flat_map(|node| DaemonPorts::of_node(node).mirrors).collect();
        mirrors.iter().for_each(|mirror| add(mirror, format!("through the mirror or proxy {mirror}")));
    }
    registries
}

fn host_and_ports(registry: &str) -> (String, Vec<u16>) {
    let with_port = registry.rsplit_once(':').and_then(|(host, port)| Some((host, vec![port.parse().ok()?])));
    let (host, ports) = with_port.unwrap_or((registry, vec![route::HTTP_PORT, route::HTTPS_PORT]));
    (host.trim_matches(['[', ']']).to_lowercase(), ports)
}

fn may_be_loopback(host: &str) -> bool {
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
        // No top-level domain starts with a digit: it is another spelling of an address, such as `127.1`.
        Err(_) => host.rsplit('.').next().is_some_and(|last| {
            last == "localhost" || last.starts_with(|first: char| first.is_ascii_digit())
        }),
    }
}
