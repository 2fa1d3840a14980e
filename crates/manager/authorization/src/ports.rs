//! The ports that the role `deploy` may publish: none at which nodes look for the images of others.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use image_reference::Reference;
use model::{EndpointSpec, MountKind, PortSpec, Protocol};

use crate::scope::Scope;
use crate::{Denied, refuse};

/// Refuses the port of the cluster's registry, and a new one of a registry on the nodes that other stacks use.
pub(crate) fn check(
    scope: Scope<'_>,
    endpoint: &EndpointSpec,
    current: Option<&EndpointSpec>,
) -> Result<(), Denied> {
    let ports = tcp_ports(endpoint);
    if let Some(port) = ports.iter().find(|port| scope.view.is_registry_port(**port)) {
        return refuse(format!("publishes port {port}, which is that of the cluster's registry"));
    }
    let added = &ports - &current.map(tcp_ports).unwrap_or_default();
    if added.is_empty() || !scope.is_restricted() {
        return Ok(());
    }
    match registry_ports(scope).into_iter().find(|(port, _)| added.contains(port)) {
        Some((port, service)) => {
            refuse(format!("publishes port {port}, from which nodes pull an image of the service {service}"))
        }
        None => Ok(()),
    }
}

fn tcp_ports(endpoint: &EndpointSpec) -> BTreeSet<u16> {
    let EndpointSpec { mode: _, ports, route_format: _ } = endpoint;
    let published = |PortSpec { name: _, protocol, target: _, published, mode: _ }: &PortSpec| {
        (*protocol == Protocol::Tcp && *published != 0).then_some(*published)
    };
    ports.iter().filter_map(published).collect()
}

/// Returns the ports of the nodes that are in the image names of other stacks, each with one such service.
fn registry_ports(scope: Scope<'_>) -> BTreeMap<u16, &str> {
    let addresses =
        scope.view.nodes().filter_map(|node| node.status.address).map(|address| address.to_string());
    let hostnames =
        scope.view.nodes().filter_map(|node| Some(node.description.as_ref()?.hostname.to_lowercase()));
    let nodes: BTreeSet<String> = addresses.chain(hostnames).collect();
    let mut ports = BTreeMap::new();
    for spec in scope.view.services().map(|other| &other.spec).filter(|other| !scope.includes(&other.labels))
    {
        let container = &spec.task.container;
        let mounts = container.mounts.iter().filter(|mount| matches!(mount.kind, MountKind::Image { .. }));
        for image in mounts.map(|mount| &mount.source).chain([&container.image]) {
            ports.extend(ports_on_nodes(image, &nodes).into_iter().map(|port| (port, spec.name.as_str())));
        }
    }
    ports
}

/// Returns the ports at which the registry of an image is asked, if its host is a node.
fn ports_on_nodes(image: &str, nodes: &BTreeSet<String>) -> Vec<u16> {
    let Ok(image) = Reference::parse_normalized(image) else { return Vec::new() };
    let registry = image.registry().to_lowercase();
    let with_port = registry.rsplit_once(':').and_then(|(host, port)| Some((host, vec![port.parse().ok()?])));
    let (host, ports) = with_port.unwrap_or((&registry, vec![80, 443]));
    let host = host.trim_matches(['[', ']']);
    let is_loopback = host == "localhost"
        || host.ends_with(".localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback() || address.is_unspecified());
    if is_loopback || nodes.contains(host) { ports } else { Vec::new() }
}
