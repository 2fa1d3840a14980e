//! The volumes of all nodes of a cluster; an extension to Docker's API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The volume of a name on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeCopy {
    pub name: String,
    /// Empty if the node has not reported one.
    #[serde(rename = "ID")]
    pub id: String,
    /// The name of the node.
    pub node: String,
    #[serde(rename = "NodeID")]
    pub node_id: String,
    /// The state of the node, such as `ready` or `down`.
    pub node_state: String,
    /// `bound`, `pending`, `lost`, `unbound`, `empty`, `unfinished move` or `mount options`.
    pub status: String,
    /// The names of the replicas that use the copy, such as `db.1`.
    pub replicas: Vec<String>,
    /// The standby of a bound copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<VolumeStandby>,
    /// Why a bound copy has no standby although standbys are on for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_standby_reason: Option<String>,
}

/// The standby of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeStandby {
    /// The name of its node.
    pub node: String,
    /// `copying`, `following`, `failing` or `diverged`.
    pub state: String,
    /// The age of its data; absent during the first round, and if its node does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_seconds: Option<u64>,
    /// The traffic of all rounds, for all volumes of the standby; absent like the age.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received_bytes: Option<u64>,
}

impl VolumeStandby {
    /// The state of a standby that is complete and receives its rounds.
    pub const FOLLOWING: &str = "following";
}

/// The response to listing the volumes of all nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeCopyList {
    pub volumes: Vec<VolumeCopy>,
    /// A warning for each name with copies that could be mistaken for each other.
    pub warnings: Vec<String>,
}

/// The response to a removal of volumes in the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumesRemoved {
    /// The deleted copies of a stack, such as `shop_data on node w1`.
    pub removed: Vec<String>,
    /// The copies whose files stay, with the reasons.
    pub warnings: Vec<String>,
    /// The copies of a stack whose removal has failed, with the reasons.
    pub errors: Vec<String>,
}

/// The disk space for the volumes of a node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeSpace {
    /// The space that a transfer may fill; absent if the file system does not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// The space that the requested volumes occupy, by their names.
    pub used_bytes: BTreeMap<String, u64>,
    /// Set if the volumes are on dm-crypt.
    pub is_encrypted: bool,
}
