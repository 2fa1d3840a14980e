//! What hosts report about themselves and their cluster.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::Firewall;

/// A host that the command has logged in to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Host {
    /// The SSH destination, as the user wrote it.
    pub name: String,
    /// The addresses of that name. With NAT, the host does not know them.
    pub resolved: Vec<IpAddr>,
    /// The lead of the host's clock over that of the client.
    pub clock_offset_seconds: i64,
    pub facts: Facts,
}

/// The state of a host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    pub system: System,
    pub firewall: Option<Firewall>,
    pub has_systemd: bool,
    pub has_dockerd: bool,
    pub daemon: Daemon,
    /// The version of an installed binary with an earlier format version than the uploaded one.
    pub outdated_version: Option<String>,
    /// `true` if the daemon runs, and the SSH user may use its socket.
    pub is_accessible: bool,
    /// Whether the running daemon accepts users.
    pub api: Api,
    pub membership: Membership,
    /// The cluster of a manager.
    pub cluster: Option<Cluster>,
}

/// The process of the daemon.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Daemon {
    #[default]
    Stopped,
    Running,
    /// Its socket does not have the group that the SSH user would join.
    RunningWithoutGroup,
}

/// The kernel, the links and the daemon's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct System {
    pub hostname: String,
    /// The addresses of the links, with their prefix lengths, without those of container networks.
    pub addresses: Vec<(IpAddr, u8)>,
    /// The reasons for which the daemon cannot be used, such as an old kernel.
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
    pub is_in_docker_swarm: bool,
    /// `true` if TCP addresses or TLS are configured in another way than by `--api`.
    pub has_custom_api: bool,
}

/// The Engine API for users, on 2376/tcp.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Api {
    #[default]
    Closed,
    Open,
}

/// The membership of a host in any cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Membership {
    #[default]
    None,
    Node {
        id: String,
    },
    /// The host has the state of a cluster, but its daemon is stopped, locked or without a quorum.
    Unknown {
        cause: String,
    },
}

/// A cluster, as a manager reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    pub id: String,
    pub name: String,
    pub data_path_port: u16,
    /// `None` without encryption.
    pub tunnel_port: Option<u16>,
    pub has_autolock: bool,
    pub nodes: Vec<Node>,
}

/// A node of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub id: String,
    pub hostname: String,
    /// `None` before its first session.
    pub address: Option<IpAddr>,
    /// `None` for a worker.
    pub manager_address: Option<SocketAddr>,
    pub is_ready: bool,
    /// `true` for a manager that the leader reaches.
    pub is_reachable: bool,
    /// `true` if it accepts new tasks.
    pub is_active: bool,
}

/// The role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Manager,
    Worker,
}
