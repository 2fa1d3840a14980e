//! The desired state of the tunnel. Pure.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use netlink::Ipv4Net;
use packet_filter::tunnel::{Cleartext, Rules};

use crate::tunnel::Key;

/// The tunnel addresses of all nodes, in a range that RFC 2544 reserves. The ingress network uses it too, but only in
/// other namespaces.
pub const SUBNET: Ipv4Net = Ipv4Net::new(Ipv4Addr::new(198, 19, 0, 0), 16).expect("the prefix is valid");

/// Where the tunnel keeps its files, and how it runs in user space.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The directory for the private keys and the phase, which must survive a reboot. Its parent must exist.
    pub directory: PathBuf,
    /// The program with the subcommand of `userspace-wireguard`.
    pub program: PathBuf,
    /// An id of its build. A process of another build is replaced.
    pub build: String,
    /// The control socket of that process.
    pub socket: PathBuf,
}

impl Config {
    /// Returns a configuration with the running program, and all files in one directory.
    pub fn in_directory(directory: &Path) -> Config {
        Config {
            directory: directory.join("tunnel"),
            program: "/proc/self/exe".into(),
            build: String::new(),
            socket: directory.join("wireguard.sock"),
        }
    }
}

/// How far a node has switched to the tunnel. Nodes in adjacent phases reach each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// It sends VXLAN in clear text, and also accepts it from the tunnel.
    Prepared,
    /// It sends VXLAN through the tunnel, and also accepts it in clear text.
    Sending,
    /// It neither sends nor accepts VXLAN in clear text.
    Enforced,
}

/// Another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Peer {
    /// Its data path address.
    pub node: IpAddr,
    /// `None` until it has made a key.
    pub public_key: Option<Key>,
}

/// The desired state of the tunnel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub phase: Phase,
    /// The tunnel address of this node.
    pub address: Ipv4Addr,
    /// The UDP port of WireGuard, the same on all nodes.
    pub port: u16,
    pub vxlan_port: u16,
    /// The number of the private key in use.
    pub key_generation: u64,
    /// The number of a key that is made in advance.
    pub next_key_generation: Option<u64>,
    /// The other nodes by their tunnel addresses.
    pub peers: BTreeMap<Ipv4Addr, Peer>,
}

impl Settings {
    /// Returns what the tunnel adds to a packet: WireGuard 32 bytes, UDP 8, and the largest IP header of any node.
    /// `node` is the data path address of this one.
    pub fn overhead_bytes(&self, node: IpAddr) -> u32 {
        if node.is_ipv6() || self.peers.values().any(|peer| peer.node.is_ipv6()) { 80 } else { 60 }
    }

    pub(crate) fn generations(&self) -> Vec<u64> {
        [self.key_generation].into_iter().chain(self.next_key_generation).collect()
    }

    pub(crate) fn rules(&self, node: IpAddr) -> Rules {
        let cleartext = match (self.phase, node) {
            (Phase::Prepared | Phase::Sending, IpAddr::V4(_)) => Cleartext::Allowed,
            (Phase::Prepared | Phase::Sending, IpAddr::V6(_)) => Cleartext::AllowedOverIpv6,
            (Phase::Enforced, _) => Cleartext::Dropped,
        };
        Rules { address: self.address, subnet: SUBNET, vxlan_port: self.vxlan_port, cleartext }
    }
}
