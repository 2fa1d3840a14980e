//! The responses to prune requests.

use serde::{Deserialize, Serialize};

use crate::container::omitempty::null_if_empty;

/// The response to `POST /build/prune`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BuildCachePruned {
    #[serde(serialize_with = "null_if_empty")]
    pub caches_deleted: Vec<String>,
    pub space_reclaimed: u64,
}

/// The response to pruning containers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ContainersPruned {
    /// The IDs of the removed containers.
    #[serde(serialize_with = "null_if_empty")]
    pub containers_deleted: Vec<String>,
    /// The reclaimed disk space in bytes.
    pub space_reclaimed: u64,
}

/// The response to pruning volumes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumesPruned {
    /// The names of the removed volumes.
    pub volumes_deleted: Vec<String>,
    /// The reclaimed disk space in bytes.
    pub space_reclaimed: u64,
}

/// The response to pruning networks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworksPruned {
    /// The names of the removed networks.
    #[serde(serialize_with = "null_if_empty")]
    pub networks_deleted: Vec<String>,
}
