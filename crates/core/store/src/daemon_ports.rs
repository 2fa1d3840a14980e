//! The ports on which the daemons of the cluster listen.

use std::collections::BTreeMap;

use model::{DaemonPorts, NodeId, Protocol};

use crate::View;
use crate::node_index::Attribute;

impl View {
    /// Returns `true` if a node serves the registry of the cluster at this TCP port of localhost.
    pub fn is_registry_port(&self, port: u16) -> bool {
        self.registry_ports().any(|other| other == port)
    }

    /// Returns the distinct TCP ports of localhost at which nodes serve the registry of the cluster.
    pub fn registry_ports(&self) -> impl Iterator<Item = u16> {
        let entries = self.indexes.nodes.distinct_from(Attribute::RegistryPort(0));
        entries.map_while(|(it, _)| if let Attribute::RegistryPort(port) = it { Some(*port) } else { None })
    }

    /// Returns the distinct registry mirrors and proxies of nodes.
    pub fn registry_mirrors(&self) -> impl Iterator<Item = &str> {
        let entries = self.indexes.nodes.distinct_from(Attribute::Mirror("".into()));
        entries.map_while(|(it, _)| if let Attribute::Mirror(mirror) = it { Some(&**mirror) } else { None })
    }

    /// Returns the ports that no service may publish, each with a node that uses it, or `None` if all nodes do.
    pub fn reserved_ports(&self) -> BTreeMap<(Protocol, u16), Option<NodeId>> {
        let health = self.cluster().and_then(|cluster| cluster.spec.labels.extensions().health_port);
        let of_all =
            DaemonPorts::default().reserved.into_iter().chain(health).map(|port| (Protocol::Tcp, port));
        let data_path = self.cluster().into_iter().flat_map(|cluster| {
            [
                Some(cluster.data_path_port),
                cluster.requested_tunnel_port(),
                cluster.tunnel().map(|tunnel| tunnel.port),
            ]
        });
        let data_path = data_path.flatten().map(|port| (Protocol::Udp, port));
        let mut ports: BTreeMap<_, _> = of_all.chain(data_path).map(|port| (port, None)).collect();
        for (attribute, node) in self.indexes.nodes.distinct_from(Attribute::ReservedPort(0)) {
            let Attribute::ReservedPort(port) = attribute else { break };
            ports.insert((Protocol::Tcp, *port), Some(*node));
        }
        ports
    }
}
