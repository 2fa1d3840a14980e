//! The warnings about host addresses of ports that depend on the cluster.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::{PortSpec, ServiceSpec};
use store::View;

/// The limit of each kind of warning, since a range has many ports.
const WARNINGS_MAX: usize = 5;

/// Warns of ports that lose their restriction, and of new addresses that no node may have.
pub(crate) fn warnings(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let (name, ports) = (&spec.name, &spec.endpoint.ports);
    let current = view.service_by_name(name).map_or(&[][..], |service| &service.spec.endpoint.ports);
    let key = |port: &PortSpec| (port.target, port.published, port.protocol);
    let open: BTreeSet<_> = current.iter().filter(|port| !port.is_restricted()).map(key).collect();
    let restricted: BTreeSet<u16> =
        current.iter().filter(|port| port.is_restricted()).map(|port| port.target).collect();
    let opened = ports.iter().filter(|port| {
        !port.is_restricted() && restricted.contains(&port.target) && !open.contains(&key(port))
    });
    let opened = opened.take(WARNINGS_MAX).map(|port| {
        format!(
            "service {name}: port {port} had a host address, and is now open on all addresses; to restrict it, set the label {}",
            label::PORT_HOST_IP.for_port(port.target)
        )
    });
    let addresses = |ports: &[PortSpec]| -> BTreeSet<IpAddr> {
        ports.iter().flat_map(|port| port.host_ips.clone()).collect()
    };
    let is_unknown = |address: &IpAddr| {
        !address.is_loopback() && view.nodes().all(|node| node.status.address != Some(*address))
    };
    let unknown = (&addresses(ports) - &addresses(current)).into_iter().filter(is_unknown);
    let unknown = unknown.take(WARNINGS_MAX).map(|address| {
        format!("service {name}: no node advertises {address}; its ports answer only on nodes where `ip address` shows it")
    });
    opened.chain(unknown).collect()
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    #[test]
    fn opened_ports_and_unknown_addresses_get_a_warning() {
        let view = notation::parse("node a address=192.0.2.1 | db publish=81:80@192.0.2.2 publish=82:80");
        let warn = |port| warnings(&view, &notation::service(&format!("db publish={port}")).spec).concat();

        assert!(warn("81:80").contains("81:80/tcp had a host address"));
        assert!(warn("81:80@192.0.2.3").contains("no node advertises 192.0.2.3"));
        assert_eq!(["82:80", "81:80@192.0.2.1", "81:80@192.0.2.2", "81:80@127.0.0.1"].map(warn).concat(), "");
    }
}
