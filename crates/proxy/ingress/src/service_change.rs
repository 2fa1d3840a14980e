//! The change of single services in a table. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::port::PortKey;
use crate::{PublishedPort, Table, Transport};

/// Two tables that are restricted to some services and certificates. They have all ports, routes, virtual IPs and policies
/// of these services, also those that stay. Their settings of the node are ignored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceChange {
    pub before: Table,
    pub after: Table,
}

impl Table {
    /// Replaces the entries of some services.
    pub fn change_services(&mut self, change: &ServiceChange) {
        let ServiceChange { before, after } = change;
        for key in before.port_keys() {
            self.set_port(key, PublishedPort::default());
        }
        for key in after.port_keys() {
            self.set_port(key, after.ports[&key.0].clone());
        }
        replace(&mut self.routing.services, &before.routing.services, &after.routing.services);
        replace(&mut self.routing.certificates, &before.routing.certificates, &after.routing.certificates);
        replace(&mut self.policies, &before.policies, &after.policies);
        replace(&mut self.virtual_ips, &before.virtual_ips, &after.virtual_ips);
    }

    /// Sets one transport of a port. The other one may belong to another service.
    fn set_port(&mut self, (number, transport): PortKey, new: PublishedPort) {
        let old = self.ports.remove(&number).unwrap_or_default();
        let (of_tcp, of_udp) = match transport {
            Transport::Tcp => (new, old),
            Transport::Udp => (old, new),
        };
        let PublishedPort { udp, udp_service, udp_timeouts, udp_host_ips, .. } = of_udp;
        if of_tcp.tcp.is_some() || udp.is_some() {
            self.ports
                .insert(number, PublishedPort { udp, udp_service, udp_timeouts, udp_host_ips, ..of_tcp });
        }
    }

    pub(crate) fn port_keys(&self) -> impl Iterator<Item = PortKey> {
        self.ports.iter().flat_map(|(number, port)| {
            let tcp = port.tcp.is_some().then_some((*number, Transport::Tcp));
            tcp.into_iter().chain(port.udp.is_some().then_some((*number, Transport::Udp)))
        })
    }

    fn service_ids(&self) -> impl Iterator<Item = &String> {
        let of_ports = self.ports.values().map(|port| &port.tcp_service_id).filter(|id| !id.is_empty());
        let of_virtual_ips = self.virtual_ips.values().map(|virtual_ip| &virtual_ip.service_id);
        of_ports.chain(of_virtual_ips).chain(self.routing.services.keys()).chain(self.policies.keys())
    }
}

impl ServiceChange {
    pub(crate) fn service_ids(&self) -> BTreeSet<String> {
        self.before.service_ids().chain(self.after.service_ids()).cloned().collect()
    }
}

fn replace<V: Clone>(
    map: &mut BTreeMap<String, V>,
    before: &BTreeMap<String, V>,
    after: &BTreeMap<String, V>,
) {
    for key in before.keys() {
        map.remove(key);
    }
    map.extend(after.clone());
}
