//! The ports on which hosts listen before they join, and who tries to reach them.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{Node, Operation, Planner, Role};

const DATA_PATH_PORT_DEFAULT: u16 = 4789;
/// The number of existing workers that a new host probes.
const WORKERS_MAX: usize = 64;

/// A port with its protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Port {
    Tcp(u16),
    Udp(u16),
}

impl Port {
    pub const API: Self = Self::Tcp(2376);
    pub const MANAGER: Self = Self::Tcp(2377);
    pub(crate) const CONTENT: Self = Self::Tcp(7946);
    pub(crate) const ROUTES: [Self; 2] = [Self::Tcp(80), Self::Tcp(443)];

    pub fn number(self) -> u16 {
        let (Self::Tcp(number) | Self::Udp(number)) = self;
        number
    }

    pub(crate) fn protocol(self) -> &'static str {
        match self {
            Self::Tcp(_) => "tcp",
            Self::Udp(_) => "udp",
        }
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number(), self.protocol())
    }
}

/// Packets that the firewall of a host has to accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum Inbound {
    /// On the links of the host.
    #[display("{_0}")]
    Port(Port),
    /// On the link of the tunnel, after their decryption.
    #[display("the decrypted packets of overlays")]
    Tunnel(Port),
}

/// The destination of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Target {
    pub address: IpAddr,
    pub port: Port,
    /// The host whose nonce must be the answer. `None` for the daemon of a node, which only has to accept the connection.
    pub host: Option<usize>,
}

/// The results of all probes.
#[derive(Debug, Clone, Default)]
pub struct ProbeResults {
    /// Hosts, with the ports on which they could not listen.
    pub ports_in_use: BTreeSet<(usize, Port)>,
    /// Hosts, with the targets that have answered them.
    pub reached: BTreeSet<(usize, Target)>,
    /// Hosts, with the packets that their own rules drop, and the command that accepts them.
    pub missing_rules: Vec<(usize, Inbound, String)>,
}

impl Planner {
    fn data_path_port(&self) -> u16 {
        self.cluster.as_ref().map_or(DATA_PATH_PORT_DEFAULT, |cluster| cluster.data_path_port)
    }

    fn tunnel_port(&self) -> Option<u16> {
        match (&self.cluster, &self.request.operation) {
            (Some(cluster), _) | (None, Operation::Add { cluster, .. }) => cluster.tunnel_port,
            (None, Operation::Create { tunnel_port, .. }) => *tunnel_port,
        }
    }

    /// Returns the ports that other nodes must reach on a node of this role.
    pub(crate) fn peer_ports(&self, role: Role) -> Vec<Port> {
        let traffic = Port::Udp(self.tunnel_port().unwrap_or(self.data_path_port()));
        match role {
            Role::Manager => vec![Port::MANAGER, Port::CONTENT, traffic],
            Role::Worker => vec![Port::CONTENT, traffic],
        }
    }

    /// Returns the ports that must be free on a host, and on which it answers probes.
    pub fn listening_ports(&self, index: usize) -> BTreeSet<Port> {
        let mut ports: BTreeSet<Port> = self.lacks_api(index).then_some(Port::API).into_iter().collect();
        if self.node(index).is_none() {
            ports.extend(self.peer_ports(self.role(index)));
            ports.extend(Port::ROUTES);
            ports.insert(Port::Udp(self.data_path_port()));
        }
        ports
    }

    /// Returns the packets for which a new host checks its own rules. That check knows only IPv4, which the tunnel
    /// always carries.
    pub fn inbound(&self, index: usize) -> Vec<Inbound> {
        if self.node(index).is_some() {
            return Vec::new();
        }
        let has_peers = self.hosts.len() > 1 || self.cluster.is_some();
        let mut ports = if has_peers { self.peer_ports(self.role(index)) } else { Vec::new() };
        ports.extend(Port::ROUTES);
        ports.extend(self.wants_api(index).then_some(Port::API));
        let has_tunnel = has_peers && self.tunnel_port().is_some();
        let tunnel = has_tunnel.then_some(Inbound::Tunnel(Port::Udp(self.data_path_port())));
        tunnel.into_iter().chain(ports.into_iter().filter(|_| self.is_ipv4()).map(Inbound::Port)).collect()
    }

    /// Returns what a host has to probe.
    pub fn targets(&self, from: usize) -> Vec<Target> {
        let mut targets = Vec::new();
        for index in self.new_hosts().filter(|index| *index != from) {
            targets.extend(
                self.candidates(index).into_iter().flat_map(|address| self.host_targets(index, address)),
            );
        }
        if self.node(from).is_none() {
            targets.extend(self.node_targets().into_iter().map(|(_, target)| target));
        }
        targets
    }

    pub(crate) fn host_targets(&self, index: usize, address: IpAddr) -> Vec<Target> {
        let ports = self.peer_ports(self.role(index));
        ports.into_iter().map(|port| Target { address, port, host: Some(index) }).collect()
    }

    /// Returns a TCP port of each existing node. Its UDP ports answer no probe.
    pub(crate) fn node_targets(&self) -> Vec<(&Node, Target)> {
        let nodes = self.nodes().iter().filter(|node| node.is_ready);
        let managers = nodes.clone().filter_map(|node| {
            node.manager_address.map(|address| (node, address.ip(), Port::Tcp(address.port())))
        });
        let workers = nodes.filter(|node| node.manager_address.is_none());
        let workers = workers.filter_map(|node| Some((node, node.address?, Port::CONTENT))).take(WORKERS_MAX);
        managers
            .chain(workers)
            .map(|(node, address, port)| (node, Target { address, port, host: None }))
            .collect()
    }
}
