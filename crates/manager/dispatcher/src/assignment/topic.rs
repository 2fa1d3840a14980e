//! The sets of items that several nodes receive.

use model::NetworkId;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// The addresses and keys of nodes. Each node needs all: it answers their proxies, serves image content to them, and
    /// keeps its containers from sending VXLAN packets to them.
    Nodes,
    /// Published ports, routes, certificates and policies.
    Proxy,
    /// The endpoints and DNS names of a network.
    Network(NetworkId),
}

impl Topic {
    pub fn network(self) -> Option<NetworkId> {
        if let Self::Network(id) = self { Some(id) } else { None }
    }
}
