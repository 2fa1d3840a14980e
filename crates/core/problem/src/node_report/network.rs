//! Observations of networks.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// What is wrong with the networks of a node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkReport {
    /// The data path addresses of the probed nodes that do not answer over the ingress network.
    pub unreachable_nodes: Vec<IpAddr>,
    /// The ids of the nodes with which the tunnel has no current WireGuard handshake; of many, a sample.
    pub nodes_without_handshake: Vec<String>,
    pub mtu_mismatches: Vec<MtuMismatch>,
    pub firewall_drops: Vec<FirewallDrop>,
    pub failed_lookups: Vec<FailedLookup>,
}

/// A path to another node that does not carry the largest packets of overlays.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct MtuMismatch {
    /// The data path address of the other node.
    pub node: IpAddr,
    pub path_mtu: u32,
    /// The largest MTU of an overlay that the path carries.
    pub overlay_mtu_max: u32,
    /// The overlays of this node that have a larger MTU, by id.
    pub overlays: BTreeMap<String, u32>,
}

/// Traffic that the firewall of the host drops.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FirewallDrop {
    pub traffic: Traffic,
    /// The packets and the chain that drops them.
    pub description: String,
    /// The command that accepts them.
    pub command: String,
}

/// A kind of traffic that has to pass the firewall of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Traffic {
    DataPath,
    ManagerPort,
    ImageContent,
    PublishedPort(u16),
    /// Packets from and to the bridges of containers.
    Forwarded,
}

/// A name that a container has recently failed to resolve.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FailedLookup {
    /// The id of the container, which may have exited.
    pub container: String,
    pub name: String,
    /// The container has tried again later.
    pub is_repeated: bool,
}
