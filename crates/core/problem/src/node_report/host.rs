//! Observations of the host. Times are in milliseconds since 1970-01-01 UTC.

use serde::{Deserialize, Serialize};

/// The disk, the certificate and the backups of a node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HostReport {
    /// The node has just started, so that the report may still lack observations.
    pub is_starting: bool,
    pub low_disk: Option<LowDisk>,
    /// The end of the node's certificate, if its renewal is overdue.
    pub certificate_expiry: Option<i64>,
    /// Absent unless this is a manager with scheduled backups.
    pub backups: Option<Backups>,
    /// Some of the tags that commands have assigned on this node, but not in the cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unpublished_tags: Vec<String>,
}

/// The file system of the data root, while it has little room.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LowDisk {
    pub data_root: String,
    pub total_bytes: u64,
    pub used_percent: u64,
    pub used_inodes_percent: u64,
    /// The cluster state says so too, unless the disk of the leader is full.
    pub has_pressure: bool,
}

/// The status of scheduled backups.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Backups {
    pub interval_seconds: u64,
    pub newest: Option<i64>,
    /// The reason why the last attempt has failed.
    pub error: Option<String>,
}
