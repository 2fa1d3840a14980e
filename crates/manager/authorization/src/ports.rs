//! The ports that the role `deploy` may publish: a limited number, and none at which nodes look for the images of others.

use std::collections::BTreeSet;

use model::{EndpointSpec, PortSpec, Protocol};

use crate::registries::{self, Registry};
use crate::scope::Scope;
use crate::{Denied, refuse};

/// The limit of the ports of all stacks of a user. Each takes descriptors from the proxy that all stacks share.
const PORTS_MAX: usize = 1000;

/// Refuses the port of the cluster's registry, and a new one of a registry on the nodes that other stacks use.
pub(crate) fn check(
    scope: Scope<'_>,
    endpoint: &EndpointSpec,
    current: Option<&EndpointSpec>,
) -> Result<(), Denied> {
    let ports = tcp_ports(endpoint);
    if let Some(port) = ports.iter().find(|port| scope.view.is_registry_port(**port)) {
        return refuse(format!(
            "publishes port {port}, which is that of the cluster's registry; choose another port"
        ));
    }
    let present = current.map_or(0, listener_count);
    if scope.is_restricted() && listener_count(endpoint) > present {
        let own = scope.view.services().filter(|service| scope.includes(&service.spec.labels));
        let count = own
            .filter_map(|service| service.active_specs().map(|spec| listener_count(&spec.endpoint)).max())
            .sum::<usize>()
            + listener_count(endpoint);
        if count.saturating_sub(present) > PORTS_MAX {
            return refuse(format!("publishes more than {PORTS_MAX} ports in the stacks of the user"));
        }
    }
    let added = &ports - &current.map(tcp_ports).unwrap_or_default();
    if added.is_empty() || !scope.is_restricted() {
        return Ok(());
    }
    let mut registries = registries::of_other_stacks(scope).into_iter();
    match registries.find(|registry| registry.is_on_nodes && added.contains(&registry.port)) {
        Some(Registry { port, images, .. }) => {
            refuse(format!("publishes port {port}, from which nodes pull {images}; choose another port"))
        }
        None => Ok(()),
    }
}

/// Counts each port once per address.
fn listener_count(endpoint: &EndpointSpec) -> usize {
    endpoint.ports.iter().map(|port| port.host_ips.len().max(1)).sum()
}

fn tcp_ports(endpoint: &EndpointSpec) -> BTreeSet<u16> {
    let EndpointSpec { mode: _, ports, route_format: _, shares_middlewares: _ } = endpoint;
    let published =
        |PortSpec { name: _, protocol, target: _, published, mode: _, host_ips: _ }: &PortSpec| {
            (*protocol == Protocol::Tcp && *published != 0).then_some(*published)
        };
    ports.iter().filter_map(published).collect()
}
