//! Disk usage (`docker system df`).

use crate::{ImageSummary, Time};
use serde::{Deserialize, Serialize};

use crate::container::{Summary, Volume};

/// The disk usage by kind of object; kinds that were not requested are `None`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DiskUsage {
    /// The total size of all layers in bytes, shared layers counted once.
    pub layers_size: i64,
    /// The images, including their shared sizes and the number of containers that use them.
    pub images: Option<Vec<ImageSummary>>,
    /// The containers, including the sizes of their writable layers.
    pub containers: Option<Vec<Summary>>,
    /// The volumes, including their usage.
    pub volumes: Option<Vec<Volume>>,
    pub build_cache: Option<Vec<BuildCache>>,
    /// An extension of Drover, requested with the images. Absent while the registry has nothing on this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry: Option<RegistryUsage>,
}

/// The blobs of the registry on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RegistryUsage {
    pub total_count: u64,
    /// The number of blobs that pruning keeps.
    pub active_count: u64,
    /// The size in bytes, including uploads in progress.
    pub total_size: u64,
    /// The bytes that `image prune --all` frees.
    pub reclaimable: u64,
}

/// A record of the build cache.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BuildCache {
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(rename = "Type")]
    pub kind: String,
    /// The build step that created the record.
    pub description: String,
    pub in_use: bool,
    /// Whether several builds use the record.
    pub shared: bool,
    /// The size in bytes.
    pub size: i64,
    pub created_at: Time,
    pub usage_count: i64,
}
