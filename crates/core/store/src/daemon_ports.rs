//! The ports on which the daemons of the cluster listen.

use std::collections::BTreeMap;

use model::{DaemonPorts, NodeId, Protocol};

use crate::View;

impl View {
    /// Returns `true` if a node serves the registry of the cluster at this TCP port of localhost.
    pub fn is_registry_port(&self, port: u16) -> bool {
        self.nodes().any(|node| DaemonPorts::of_node(node).registry == Some(port))
    }

    /// Returns the ports that no service may publish, each with a node that uses it, or `None` if all nodes do.
    pub fn reserved_ports(&self) -> BTreeMap<(Protocol, u16), Option<NodeId>> {
        let of_all = DaemonPorts::default().reserved.into_iter().map(|port| (Protocol::Tcp, port));
        let data_path = self.cluster().into_iter().flat_map(|cluster| {
            [
                Some(cluster.data_path_port),
                cluster.requested_tunnel_port(),
                cluster.tunnel().map(|tunnel| tunnel.port),
            ]
        });
        let data_path = data_path.flatten().map(|port| (Protocol::Udp, port));
        let mut ports: BTreeMap<_, _> = of_all.chain(data_path).map(|port| (port, None)).collect();
        for node in self.nodes() {
            for port in DaemonPorts::of_node(node).reserved {
                ports.entry((Protocol::Tcp, port)).or_insert(Some(node.id));
            }
        }
        ports
    }
}
