//! Nodes: the hosts of a cluster.

use std::collections::BTreeMap;
use std::net::IpAddr;

use format_version::FormatVersion;

use crate::{
    GenericResource, Labels, Meta, NodeId, NodeVolume, Protocol, Subnet, Timestamp, Version, VolumeInventory,
};

/// A host of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The id, which is also in the node's certificate. Written by: `control`, when the node is admitted.
    pub id: NodeId,
    pub meta: Meta,
    /// Written by: `control`.
    pub spec: NodeSpec,
    /// The version of this object that was current when `spec` was written: whoever has read a later version has read
    /// this spec. Written as `spec`.
    pub spec_based_on: Version,
    /// How tasks leave the node while it is drained. Written by: `control`.
    pub drain_mode: DrainMode,
    /// The time until which a graceful drain waits for load balancers. Replicas with bound volumes serve until then.
    /// Written by: `control`.
    pub drain_delay_end: Option<Timestamp>,
    /// The role granted by the node's certificate. It follows the desired role of the spec, since a manager must
    /// first leave the Raft group. Written by: `control`, when the node is admitted, then `leader`.
    pub role: Role,
    /// Reported by the node's agent. Written by: `dispatcher`.
    pub description: Option<Box<NodeDescription>>,
    /// The liveness of the node. Written by: `dispatcher`.
    pub status: NodeStatus,
    /// A small number, unique in the cluster, from which the node's address for published ports is derived. Written
    /// by: `allocator`.
    pub number: Option<u32>,
}

impl Node {
    /// Returns `true` if the node is labelled to run the builds of stacks.
    pub fn is_builder(&self) -> bool {
        self.spec.labels.get(label::BUILDER.name).is_some_and(|value| value == "true")
    }

    /// Returns the name to display: the one set by the user, or the hostname, or the id.
    pub fn name(&self) -> String {
        let hostname = self.description.as_ref().map(|description| description.hostname.as_str());
        let names = [Some(self.spec.name.as_str()), hostname].into_iter().flatten();
        names.filter(|name| !name.is_empty()).map(str::to_owned).next().unwrap_or_else(|| self.id.to_string())
    }

    /// Returns `true` if this is the entry of a host that left the cluster and joined it again as `other`: a newer node
    /// with the same hostname and address.
    pub fn has_rejoined_as(&self, other: &Self) -> bool {
        let hostnames = self.description.as_ref().zip(other.description.as_ref());
        self.meta.created_at < other.meta.created_at
            && self.status.address.is_some()
            && self.status.address == other.status.address
            && hostnames.is_some_and(|(own, other)| own.hostname == other.hostname)
    }

    /// Returns the newest format version that the node supports, or `None` if it has not reported anything yet.
    pub fn format_version(&self) -> Option<FormatVersion> {
        self.description.as_deref().map(NodeDescription::format_version)
    }

    /// Returns `true` if the node has reported that the disk of its data root is almost full.
    pub fn has_disk_pressure(&self) -> bool {
        let mut plugins = self.description.iter().flat_map(|description| &description.engine.plugins);
        plugins.any(|plugin| (plugin.kind.as_str(), plugin.name.as_str()) == Plugin::DISK_PRESSURE)
    }

    /// Returns `true` if the node has reported that its overlays reach none of the nodes that it probes.
    pub fn has_blocked_data_path(&self) -> bool {
        let mut plugins = self.description.iter().flat_map(|description| &description.engine.plugins);
        plugins.any(|plugin| (plugin.kind.as_str(), plugin.name.as_str()) == Plugin::DATA_PATH_BLOCKED)
    }

    /// Returns the volume with this name that the node has reported.
    pub fn volume(&self, name: &str) -> Option<&NodeVolume> {
        self.description.as_ref()?.volumes.get(name)
    }

    /// Returns `true` if the node has reported a volume with this name whose files are on the node.
    pub fn has_volume(&self, name: &str) -> bool {
        self.volume(name).is_some_and(NodeVolume::is_local)
    }
}

impl NodeDescription {
    /// Returns the newest format version that the node supports.
    pub fn format_version(&self) -> FormatVersion {
        let mut plugins = self.engine.plugins.iter().filter(|plugin| plugin.kind == Plugin::FORMAT);
        plugins.find_map(|plugin| plugin.name.parse().ok()).map(FormatVersion::new).unwrap_or_default()
    }
}

/// The specification of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeSpec {
    /// A name beside the hostname.
    pub name: String,
    /// Labels for constraints and placement preferences.
    pub labels: Labels,
    /// The desired role.
    pub role: Role,
    pub availability: Availability,
}

/// How tasks leave a drained node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DrainMode {
    /// Tasks move in the order of their updates, and jobs are stopped, as in Swarm.
    #[default]
    Immediate,
    /// Stateless replicas stop after their replacements have started, jobs run to their end, and global services stop last.
    Graceful,
}

/// The role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Role {
    /// Runs tasks.
    Worker,
    /// Runs tasks and is a member of the Raft group.
    Manager,
}

impl Role {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The scheduling availability of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Availability {
    /// Accepts new tasks.
    Active,
    /// Keeps its tasks and accepts no new ones.
    Pause,
    /// Its tasks are moved to other nodes.
    Drain,
}

impl Availability {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The observed status of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeStatus {
    pub state: NodeState,
    /// The reason, in Swarm's words.
    pub message: String,
    /// The address at which other nodes reach the node's containers.
    pub address: Option<IpAddr>,
    /// The time by which a daemon that has announced its restart is expected back.
    pub restart_deadline: Option<Timestamp>,
}

/// The liveness of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum NodeState {
    /// No heartbeat was received since the current leader was elected.
    Unknown,
    /// Its heartbeats stopped.
    Down,
    /// It sends heartbeats.
    Ready,
    /// Its manager closed the session on purpose.
    Disconnected,
}

impl NodeState {
    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The properties of a node, reported by its agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeDescription {
    pub hostname: String,
    pub platform: Platform,
    /// Billionths of a CPU.
    pub nano_cpus: u64,
    pub memory_bytes: u64,
    /// Generic resources declared in the node's configuration.
    pub generic: Vec<GenericResource>,
    pub engine: EngineDescription,
    /// The CA that the node trusts, and the issuer of its certificate.
    pub tls_info: TlsInfo,
    pub volumes: VolumeInventory,
    /// The published ports on which the node cannot listen, sorted.
    pub port_failures: Vec<PortFailure>,
    /// The subnets of the host's addresses, its gateways and the destinations of its routes, which overlays avoid.
    pub host_networks: Vec<Subnet>,
    pub tunnel: Option<crate::TunnelStatus>,
    /// The smallest MTU of the paths to other nodes, if it is below that of the node's link.
    pub path_mtu: Option<u32>,
}

/// A published port on which a node cannot listen, usually because another program does. The node keeps trying.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortFailure {
    pub port: u16,
    pub protocol: Protocol,
    /// The error message of the kernel.
    pub error: String,
    /// The time at which the node's daemon noticed it.
    pub since: Timestamp,
}

impl PortFailure {
    /// Returns the remedy, as advice for the user of the node.
    pub fn remedy(&self) -> String {
        let (port, protocol) = (self.port, self.protocol.as_str());
        format!(
            "publish another port, or stop the program that `ss --{protocol} -lnp sport = :{port}` shows on the node, unless it is the daemon"
        )
    }
}

/// The TLS info of a node, by which the progress of a CA rotation is determined.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TlsInfo {
    /// The trusted CA certificate, PEM.
    pub trust_root_pem: String,
    /// The subject name of the certificate's issuer, DER.
    pub issuer_subject: Vec<u8>,
    /// The public key of the certificate's issuer, DER.
    pub issuer_public_key: Vec<u8>,
}

/// An operating system and processor architecture, named as in Swarm: `linux`, `x86_64`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Platform {
    /// Empty means any.
    pub architecture: String,
    /// Empty means any.
    pub os: String,
}

impl Platform {
    /// Returns `true` if an image of this platform runs on a node of the other.
    pub fn runs_on(&self, available: &Self) -> bool {
        let has_os = self.os.is_empty() || self.os.eq_ignore_ascii_case(&available.os);
        let (requested, available) = (
            Self::canonical_architecture(&self.architecture),
            Self::canonical_architecture(&available.architecture),
        );
        // All amd64 processors run programs for 386, but not all arm64 processors those for arm.
        has_os
            && (requested.is_empty()
                || requested == available
                || (requested == "386" && available == "amd64"))
    }

    /// Returns the name that images use for an architecture, which the kernel may name differently.
    pub fn canonical_architecture(name: &str) -> String {
        match name.to_ascii_lowercase().as_str() {
            "x86_64" => "amd64".into(),
            "aarch64" => "arm64".into(),
            other => other.into(),
        }
    }
}

/// The container engine of a node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EngineDescription {
    /// Drover's version.
    pub version: String,
    /// Labels in the daemon's configuration.
    pub labels: BTreeMap<String, String>,
    pub plugins: Vec<Plugin>,
}

/// A plugin (driver) of an engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plugin {
    /// `Network`, `Volume`, `Log`, `Registry`, `Ingress`, `Ports`, `Format`, `Condition`, `DaemonPort`, `RegistryPort`,
    /// `RegistryMirror`, `DockerPaths` or `DataPath`.
    pub kind: String,
    pub name: String,
}

impl Plugin {
    const CLIENT_ADDRESS: (&str, &str) = ("Ingress", "client-address");
    const HOST_IP: (&str, &str) = ("Ports", "host-ip");
    const DISK_PRESSURE: (&str, &str) = ("Condition", "disk-pressure");
    const DATA_PATH_BLOCKED: (&str, &str) = ("Condition", "data-path-blocked");
    /// The kind of [`Self::format`].
    pub const FORMAT: &str = "Format";

    /// Returns the plugin by which a node announces the newest format version that it supports. It is not a field of
    /// the description, so that managers of every version store it.
    pub fn format(version: FormatVersion) -> Self {
        Self { kind: Self::FORMAT.to_owned(), name: version.to_string() }
    }

    /// Returns the plugin of a node whose tasks can answer connections with the address of a client.
    pub fn client_address() -> Self {
        Self { kind: Self::CLIENT_ADDRESS.0.to_owned(), name: Self::CLIENT_ADDRESS.1.to_owned() }
    }

    /// Returns `true` for that plugin.
    pub fn is_client_address(&self) -> bool {
        (self.kind.as_str(), self.name.as_str()) == Self::CLIENT_ADDRESS
    }

    /// Returns the plugin without which managers of format 6 give a node no port with a host address.
    pub fn host_ip() -> Self {
        Self { kind: Self::HOST_IP.0.to_owned(), name: Self::HOST_IP.1.to_owned() }
    }

    /// Returns the plugin of a node whose disk is almost full; see [`Plugin::format`] for why it is a plugin.
    pub fn disk_pressure() -> Self {
        Self { kind: Self::DISK_PRESSURE.0.to_owned(), name: Self::DISK_PRESSURE.1.to_owned() }
    }

    /// Returns the plugin for [`Node::has_blocked_data_path`].
    pub fn data_path_blocked() -> Self {
        Self { kind: Self::DATA_PATH_BLOCKED.0.to_owned(), name: Self::DATA_PATH_BLOCKED.1.to_owned() }
    }

    /// Returns the plugin of a node that serves the registry of the cluster.
    pub fn image_registry() -> Self {
        Self { kind: "Registry".to_owned(), name: "drover".to_owned() }
    }
}
