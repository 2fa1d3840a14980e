//! The cluster, and the requests to initialize, join and unlock it.

use model::{Availability, Invalid, Subnet};
use serde::{Deserialize, Serialize};

use crate::node::read_availability;
use crate::{DataPathEncryption, ObjectVersion, SwarmSpec, Time, TlsInfo};

/// The cluster as `GET /swarm` shows it.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClusterInfo {
    #[serde(rename = "ID")]
    pub id: String,
    /// Its version, which an update must name.
    pub version: ObjectVersion,
    /// The time of its initialization.
    pub created_at: Time,
    /// When it was last written.
    pub updated_at: Time,
    pub spec: SwarmSpec,
    /// The root certificate.
    #[serde(rename = "TLSInfo")]
    pub tls_info: TlsInfo,
    /// Set while the root certificate is rotated.
    pub root_rotation_in_progress: bool,
    /// Address pools from which subnets are allocated.
    pub default_addr_pool: Vec<String>,
    /// The prefix length of a subnet.
    pub subnet_size: u32,
    /// The UDP port of VXLAN.
    pub data_path_port: u32,
    /// An extension; absent while encryption is off.
    pub data_path_encryption: Option<DataPathEncryption>,
    /// An extension.
    pub format: Option<FormatStatus>,
    /// The join tokens; absent in `GET /info`.
    pub join_tokens: Option<JoinTokens>,
}

/// The cluster with its join tokens.
pub type Swarm = ClusterInfo;

/// The active format of the cluster, and what keeps it from rising.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FormatStatus {
    /// The format that every node supports.
    pub active: u32,
    /// The format version of this manager, to which the active format rises.
    pub supported: u32,
    /// Set if an operator holds the active format.
    pub held: bool,
    /// The first ten older nodes, and an upgrade in progress.
    pub waiting_for: Vec<String>,
}

/// The join tokens of a cluster.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, derive_more::Debug)]
#[serde(rename_all = "PascalCase", default)]
#[debug("JoinTokens")]
pub struct JoinTokens {
    /// For workers.
    pub worker: String,
    /// For managers.
    pub manager: String,
}

impl ClusterInfo {
    /// Converts the cluster, without its join tokens.
    pub fn new(
        cluster: &model::Cluster,
        tls_info: TlsInfo,
        encryption: Option<DataPathEncryption>,
        format: Option<FormatStatus>,
    ) -> Self {
        Self {
            id: cluster.id.to_string(),
            version: cluster.meta.version.into(),
            created_at: cluster.meta.created_at.into(),
            updated_at: cluster.meta.updated_at.into(),
            spec: SwarmSpec::from(&cluster.spec),
            tls_info,
            root_rotation_in_progress: cluster.root_rotation.is_some(),
            default_addr_pool: cluster.address_pools.iter().map(Subnet::to_string).collect(),
            subnet_size: cluster.subnet_prefix.into(),
            data_path_port: cluster.data_path_port.into(),
            data_path_encryption: encryption,
            format,
            join_tokens: None,
        }
    }

    /// Converts the cluster, with its join tokens.
    pub fn with_tokens(
        cluster: &model::Cluster,
        tls_info: TlsInfo,
        encryption: Option<DataPathEncryption>,
        format: Option<FormatStatus>,
    ) -> Self {
        let model::JoinTokens { worker, manager } = cluster.join_tokens.clone();
        Self {
            join_tokens: Some(JoinTokens { worker, manager }),
            ..Self::new(cluster, tls_info, encryption, format)
        }
    }
}

/// The body of a request to initialize a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct InitRequest {
    /// The address on which the manager listens.
    pub listen_addr: String,
    /// The address that other nodes use.
    pub advertise_addr: String,
    /// The address of container traffic.
    pub data_path_addr: String,
    /// The UDP port of VXLAN; 0 means the default.
    pub data_path_port: u32,
    /// Recovers the cluster from the state on disk, with this manager as the only one.
    pub force_new_cluster: bool,
    pub spec: SwarmSpec,
    /// Enables autolock of managers.
    pub auto_lock_managers: bool,
    /// The availability of this node for tasks.
    pub availability: String,
    /// Address pools from which subnets are allocated.
    pub default_addr_pool: Vec<String>,
    /// The prefix length of a subnet; 0 means the default.
    pub subnet_size: u32,
}

/// The body of a request to join a cluster.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, derive_more::Debug)]
#[serde(rename_all = "PascalCase", default)]
#[debug("JoinRequest {{ remote_addrs: {remote_addrs:?}, .. }}")]
pub struct JoinRequest {
    /// The address on which the manager listens.
    pub listen_addr: String,
    /// The address that other nodes use.
    pub advertise_addr: String,
    /// The address of container traffic.
    pub data_path_addr: String,
    /// The addresses of managers.
    pub remote_addrs: Vec<String>,
    pub join_token: String,
    /// The availability of this node for tasks.
    pub availability: String,
}

/// The key that unlocks a manager.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, derive_more::Debug)]
#[serde(rename_all = "PascalCase", default)]
#[debug("UnlockKey")]
pub struct UnlockKey {
    pub unlock_key: String,
}

fn availability(text: &str) -> Result<Availability, Invalid> {
    if text.is_empty() { Ok(Availability::Active) } else { read_availability(text) }
}

impl InitRequest {
    /// Returns the availability of this node for tasks; the default is active.
    pub fn availability(&self) -> Result<Availability, Invalid> {
        availability(&self.availability)
    }

    /// Returns the pools from which subnets are allocated; empty means the default.
    pub fn address_pools(&self) -> Result<Vec<Subnet>, Invalid> {
        self.default_addr_pool.iter().map(|pool| pool.parse()).collect()
    }
}

impl JoinRequest {
    /// Returns the availability of this node for tasks; the default is active.
    pub fn availability(&self) -> Result<Availability, Invalid> {
        availability(&self.availability)
    }
}
