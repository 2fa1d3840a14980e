//! The volumes of all nodes of a cluster; an extension to Docker's API.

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
}

/// The response to listing the volumes of all nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeCopyList {
    pub volumes: Vec<VolumeCopy>,
    /// A warning for each name with copies that could be mistaken for each other.
    pub warnings: Vec<String>,
}
