//! Encryption of the data path: the WireGuard tunnel that carries VXLAN between nodes.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use crate::{Cluster, ClusterSpec, Invalid, NetworkSpec, Node, NodeId, Plugin};

const TUNNEL_NETWORK: Ipv4Addr = Ipv4Addr::new(198, 19, 0, 0);
const PLUGIN: (&str, &str) = ("DataPath", "encryption");

/// Returns the address in the tunnel of the node with this number.
pub fn tunnel_address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(TUNNEL_NETWORK.to_bits() | (number & 0xffff))
}

/// The state of a cluster whose nodes have tunnels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Encryption {
    pub tunnel: TunnelSettings,
    /// Set if the phase was entered from a higher one, in which nodes may still be.
    pub is_disabling: bool,
    /// Set once all nodes, also those that were down, have reported [`EncryptionPhase::Enforced`].
    pub is_confirmed: bool,
}

impl Encryption {
    /// Returns the state in which nodes create their tunnels and keys, as written at this log index.
    pub fn new(phase: EncryptionPhase, port: u16, log_index: u64) -> Self {
        let tunnel = TunnelSettings {
            phase,
            epoch: log_index,
            port,
            key_generation: log_index,
            next_key_generation: None,
        };
        Self { tunnel, is_disabling: false, is_confirmed: false }
    }
}

/// The desired state of the tunnel of each node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TunnelSettings {
    pub phase: EncryptionPhase,
    /// Rises with each change of the phase, so that a report from an earlier switch does not count.
    pub epoch: u64,
    /// The UDP port of WireGuard.
    pub port: u16,
    /// The generation of the keys in use. Each node makes one key per generation.
    pub key_generation: u64,
    /// The generation that is used as soon as the nodes have reported its public keys.
    pub next_key_generation: Option<u64>,
}

/// A step between clear text and encryption. Nodes in successive phases can exchange traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum EncryptionPhase {
    /// Nodes have tunnels and accept VXLAN from them, but send it in clear text.
    Prepared,
    /// Nodes also test the tunnel to each other node.
    Probing,
    /// Nodes send VXLAN through the tunnel, and still accept it in clear text.
    Sending,
    /// Nodes neither send nor accept VXLAN in clear text.
    Enforced,
}

/// A public key of WireGuard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TunnelKey(pub [u8; 32]);

/// The implementation of WireGuard on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TunnelImplementation {
    Kernel,
    UserSpace,
}

/// The observed state of a node's tunnel. Each change is a log entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TunnelStatus {
    /// The last epoch that the node has applied, or failed to apply.
    pub epoch: u64,
    /// The public keys, by generation.
    pub keys: BTreeMap<u64, TunnelKey>,
    pub implementation: Option<TunnelImplementation>,
    /// The first nodes that do not answer on the path that the next phase uses.
    pub unreachable: Vec<NodeId>,
    /// The reason why the epoch is not applied; otherwise empty.
    pub error: String,
}

impl TunnelStatus {
    /// The maximum length of `unreachable`, so that a port that is blocked everywhere does not store all pairs.
    pub const UNREACHABLE_MAX: usize = 8;
}

impl ClusterSpec {
    /// Returns `true` if the user has asked for encryption, which may not be in effect yet.
    pub fn requests_encryption(&self) -> bool {
        self.labels.extensions().encrypts_data_path
    }

    /// Returns the UDP port that tunnels should have.
    pub fn tunnel_port(&self, data_path_port: u16) -> u16 {
        self.labels.extensions().tunnel_port.unwrap_or(data_path_port.saturating_add(1))
    }

    /// Refuses the port of VXLAN for the tunnel: both are open during a switch.
    pub fn validate_tunnel_port(&self, data_path_port: u16) -> Result<(), Invalid> {
        if self.tunnel_port(data_path_port) != data_path_port {
            return Ok(());
        }
        Err(Invalid::because(format!(
            "--data-path-encryption-port must differ from the data path port {data_path_port}"
        )))
    }
}

impl Cluster {
    /// Returns the desired state of tunnels, unless nodes have none.
    pub fn tunnel(&self) -> Option<TunnelSettings> {
        self.encryption.map(|encryption| encryption.tunnel)
    }

    /// Returns the UDP port that tunnels should have, if the user has asked for encryption.
    pub fn requested_tunnel_port(&self) -> Option<u16> {
        self.spec.requests_encryption().then(|| self.spec.tunnel_port(self.data_path_port))
    }
}

impl Node {
    /// Returns what the node has reported about its tunnel.
    pub fn tunnel(&self) -> Option<&TunnelStatus> {
        self.description.as_ref()?.tunnel.as_ref()
    }

    /// Returns the node's public key of a generation.
    pub fn tunnel_key(&self, generation: u64) -> Option<TunnelKey> {
        self.tunnel()?.keys.get(&generation).copied()
    }
}

impl Plugin {
    /// Returns the plugin without which managers of format 6 refuse a node in an encrypted cluster.
    pub fn encryption() -> Self {
        Self { kind: PLUGIN.0.to_owned(), name: PLUGIN.1.to_owned() }
    }
}

impl NetworkSpec {
    /// Returns `true` with the option `encrypted`. As in Docker, its value does not matter.
    pub fn requires_encryption(&self) -> bool {
        self.driver_opts.contains_key(Self::ENCRYPTED_OPTION)
    }
}
