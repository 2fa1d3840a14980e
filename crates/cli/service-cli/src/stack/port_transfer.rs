//! Published ports that move from one service of a stack to another, which has to be written afterwards.

use engine_json::{PortConfig, ServiceSpec};

use super::prepare::ServiceChange;

/// Sets the ports that each service takes over from another one.
pub(super) fn find(changes: &mut [ServiceChange]) {
    let released = |change: &ServiceChange| -> Vec<PortConfig> {
        let current = change.current.iter().flat_map(|service| ports(&service.spec));
        current.filter(|port| !publishes(&change.spec, port)).cloned().collect()
    };
    let takes = |change: &ServiceChange, released: &[PortConfig]| -> Vec<PortConfig> {
        ports(&change.spec)
            .filter(|port| released.iter().any(|other| is_same(port, other)))
            .cloned()
            .collect()
    };
    let all_released: Vec<PortConfig> = changes.iter().flat_map(released).collect();
    // A service that waits for a port itself releases its own ones too late.
    let written_first = changes.iter().filter(|change| takes(change, &all_released).is_empty());
    let released_in_time: Vec<PortConfig> = written_first.flat_map(released).collect();
    for change in changes {
        change.transferred_ports = takes(change, &released_in_time);
    }
}

/// Returns `true` if a change ends the use of a port.
pub(super) fn releases_port(change: &ServiceChange) -> bool {
    let mut current = change.current.iter().flat_map(|service| ports(&service.spec));
    current.any(|port| port.published_port != 0 && !publishes(&change.spec, port))
}

fn ports(spec: &ServiceSpec) -> impl Iterator<Item = &PortConfig> {
    spec.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports)
}

fn publishes(spec: &ServiceSpec, port: &PortConfig) -> bool {
    ports(spec).any(|other| is_same(port, other))
}

fn is_same(a: &PortConfig, b: &PortConfig) -> bool {
    let is_udp = |port: &PortConfig| port.protocol == "udp";
    a.published_port != 0 && a.published_port == b.published_port && is_udp(a) == is_udp(b)
}
