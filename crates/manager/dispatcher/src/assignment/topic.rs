//! The sets of items that several nodes receive.

use model::{FormatVersion, NetworkId, Node};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    /// The addresses and keys of nodes. Each node needs all: it answers their proxies, serves image content to them, and
    /// keeps its containers from sending VXLAN packets to them.
    Nodes,
    /// Published ports, routes, certificates and policies, as far as a release supports them.
    Proxy(Capabilities),
    /// The endpoints and DNS names of a network.
    Network(NetworkId),
}

/// What the release of a node supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Capabilities {
    pub format_version: Option<FormatVersion>,
    pub has_host_ips: bool,
}

impl Topic {
    pub fn network(self) -> Option<NetworkId> {
        if let Self::Network(id) = self { Some(id) } else { None }
    }
}

impl Capabilities {
    pub fn of(node: &Node) -> Self {
        Self { format_version: node.format_version(), has_host_ips: node.supports_host_ips() }
    }
}
