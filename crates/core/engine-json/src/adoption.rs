//! The adoption of a node's data by project volumes; an extension to Docker's API.

use serde::{Deserialize, Serialize};

/// The origin of the files that come from the checkout whose data a volume has adopted.
pub const ADOPTED_ORIGIN: &str = "adopted";

/// The data in a path of the client: its databases, and the files that Git does not track or that differ from its version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LocalData {
    /// Set if there are such files outside of databases.
    pub has_files: bool,
    /// The last change of a database, in nanoseconds since 1970; absent without one.
    pub database_changed_at: Option<i64>,
}

/// A path of a node that is copied into a project volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PlannedAdoption {
    pub volume: String,
    #[serde(rename = "NodeID")]
    pub node_id: String,
    pub path: String,
    pub is_file: bool,
}
