//! Nodes of the cluster.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::{Availability, Invalid, Role};
use serde::{Deserialize, Serialize};

use crate::omitempty::empty;
use crate::{GenericResource, Labels, ObjectVersion, Platform, Time};

/// A node of the cluster.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Node {
    #[serde(rename = "ID")]
    pub id: String,
    /// Its version, which an update must name.
    pub version: ObjectVersion,
    /// The time of its admission.
    pub created_at: Time,
    pub updated_at: Time,
    pub spec: NodeSpec,
    pub description: NodeDescription,
    pub status: NodeStatus,
    /// The status as a manager; absent for workers.
    #[serde(skip_serializing_if = "empty")]
    pub manager_status: Option<ManagerStatus>,
}

/// The spec of a node.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeSpec {
    /// An optional name.
    pub name: String,
    /// Labels for placement constraints and preferences.
    #[serde_with(skip_apply)]
    pub labels: Labels,
    /// `worker` or `manager`.
    pub role: String,
    /// `active`, `pause` or `drain`.
    pub availability: String,
}

/// The description that a node reports of itself.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeDescription {
    #[serde(skip_serializing_if = "empty")]
    pub hostname: String,
    pub platform: Platform,
    pub resources: NodeResources,
    pub engine: EngineDescription,
    /// The issuer of its certificate.
    #[serde(rename = "TLSInfo")]
    pub tls_info: TlsInfo,
    /// An extension; absent without encryption.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tunnel: Option<crate::NodeTunnel>,
}

/// The resources of a node.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeResources {
    /// Billionths of a CPU.
    #[serde(rename = "NanoCPUs")]
    pub nano_cpus: u64,
    /// Bytes of memory.
    pub memory_bytes: u64,
    /// Generic resources from the daemon's configuration.
    pub generic_resources: Vec<GenericResource>,
}

/// The engine of a node.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct EngineDescription {
    pub engine_version: String,
    /// Labels of the daemon's configuration.
    pub labels: Labels,
    pub plugins: Vec<Plugin>,
}

/// A driver of an engine.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Plugin {
    /// `Network`, `Volume` or `Log`.
    #[serde(rename = "Type", skip_serializing_if = "empty")]
    pub kind: String,
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
}

/// The issuer of a certificate.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TlsInfo {
    /// The root certificate, PEM.
    pub trust_root: String,
    /// The issuer's subject, DER in base64.
    pub cert_issuer_subject: String,
    /// The issuer's public key, DER in base64.
    pub cert_issuer_public_key: String,
}

/// The status of a node.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeStatus {
    /// `unknown`, `down`, `ready` or `disconnected`.
    pub state: String,
    /// The reason of the state.
    pub message: String,
    pub addr: String,
}

/// The status of a manager in the Raft group.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ManagerStatus {
    pub leader: bool,
    /// `unknown`, `unreachable` or `reachable`.
    pub reachability: String,
    /// The address for other managers.
    pub addr: String,
}

impl Node {
    /// Converts a node. The status as a manager is not part of the object.
    pub fn new(node: &model::Node, manager_status: Option<ManagerStatus>) -> Self {
        Self {
            id: node.id.to_string(),
            version: node.meta.version.into(),
            created_at: node.meta.created_at.into(),
            updated_at: node.meta.updated_at.into(),
            spec: NodeSpec::from(&node.spec),
            description: node.description.as_deref().map(NodeDescription::from).unwrap_or_default(),
            status: NodeStatus::from(&node.status),
            manager_status,
        }
    }
}

impl From<&model::NodeDescription> for NodeDescription {
    fn from(description: &model::NodeDescription) -> Self {
        let model::NodeDescription {
            hostname,
            platform,
            nano_cpus,
            memory_bytes,
            generic,
            engine,
            tls_info,
            tunnel,
            // The Engine API has no field for them.
            volumes: _,
            port_failures: _,
            host_networks: _,
            path_mtu: _,
        } = description;
        let model::EngineDescription { version, labels, plugins } = engine;
        let plugins =
            plugins.iter().map(|plugin| Plugin { kind: plugin.kind.clone(), name: plugin.name.clone() });
        Self {
            hostname: hostname.clone(),
            platform: platform.into(),
            resources: NodeResources {
                nano_cpus: *nano_cpus,
                memory_bytes: *memory_bytes,
                generic_resources: generic.iter().map(GenericResource::from).collect(),
            },
            engine: EngineDescription {
                engine_version: version.clone(),
                labels: labels.clone(),
                plugins: plugins.collect(),
            },
            tls_info: tls_info.into(),
            tunnel: tunnel.as_ref().map(Into::into),
        }
    }
}

impl From<&model::TlsInfo> for TlsInfo {
    fn from(model::TlsInfo { trust_root_pem, issuer_subject, issuer_public_key }: &model::TlsInfo) -> Self {
        Self {
            trust_root: trust_root_pem.clone(),
            cert_issuer_subject: STANDARD.encode(issuer_subject),
            cert_issuer_public_key: STANDARD.encode(issuer_public_key),
        }
    }
}

impl From<&model::NodeStatus> for NodeStatus {
    fn from(model::NodeStatus { state, message, address, restart_deadline: _ }: &model::NodeStatus) -> Self {
        Self {
            state: state.as_str().into(),
            message: message.clone(),
            addr: address.map(|address| address.to_string()).unwrap_or_default(),
        }
    }
}

impl From<&model::NodeSpec> for NodeSpec {
    fn from(model::NodeSpec { name, labels, role, availability }: &model::NodeSpec) -> Self {
        Self {
            name: name.clone(),
            labels: labels.clone(),
            role: role.as_str().into(),
            availability: availability.as_str().into(),
        }
    }
}

impl TryFrom<NodeSpec> for model::NodeSpec {
    type Error = Invalid;

    fn try_from(NodeSpec { name, labels, role, availability }: NodeSpec) -> Result<Self, Invalid> {
        let role = match role.to_ascii_lowercase().as_str() {
            "worker" => Role::Worker,
            "manager" => Role::Manager,
            _ => return Err(Invalid::because(format!("invalid Role: {role:?}: use worker or manager"))),
        };
        Ok(Self { name, labels, role, availability: read_availability(&availability)? })
    }
}

/// Parses an availability, which must not be empty.
pub fn read_availability(text: &str) -> Result<Availability, Invalid> {
    match text.to_ascii_lowercase().as_str() {
        "active" => Ok(Availability::Active),
        "pause" => Ok(Availability::Pause),
        "drain" => Ok(Availability::Drain),
        _ => Err(Invalid::because(format!("invalid Availability: {text:?}: use active, pause or drain"))),
    }
}
