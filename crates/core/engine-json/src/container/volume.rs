//! Volumes, and the requests and responses about them.

use crate::{Labels, Time};
use serde::{Deserialize, Serialize};

use crate::container::omitempty::{empty, null_if_empty};

/// A volume.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Volume {
    #[serde(skip_serializing_if = "empty")]
    pub created_at: Time,
    pub driver: String,
    #[serde(serialize_with = "null_if_empty")]
    pub labels: Labels,
    /// The directory on the host.
    pub mountpoint: String,
    pub name: String,
    #[serde(serialize_with = "null_if_empty")]
    pub options: Labels,
    /// Always `local`.
    pub scope: String,
    /// Details reported by the driver.
    #[serde(skip_serializing_if = "empty")]
    pub status: Labels,
    /// The usage, only if requested.
    #[serde(skip_serializing_if = "empty")]
    pub usage_data: Option<VolumeUsage>,
}

impl Volume {
    /// The key of `status` with the existing services that use the volume.
    pub const SERVICES: &str = "Services";
    /// The key of `status` with the service and slot, such as `db.1`, whose task has written to an anonymous volume.
    pub const REPLICA: &str = "Replica";
    /// The key of `status` with the path at which that task mounts the volume.
    pub const TARGET: &str = "Target";
    /// The key of `status` with the time at which a retained volume is removed.
    pub const EXPIRES: &str = "Expires";

    /// Returns the message that refuses the removal of a volume which these services use.
    pub fn refusal(name: &str, services: &str) -> String {
        format!(
            "remove {name}: volume is in use by the service {services}; `drover volume rm --discard` deletes its data \
             nevertheless"
        )
    }
}

/// The usage of a volume; -1 means unknown.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeUsage {
    /// The number of containers that use the volume.
    pub ref_count: i64,
    /// The size in bytes.
    pub size: i64,
}

/// The response to listing volumes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeList {
    pub volumes: Vec<Volume>,
    #[serde(serialize_with = "null_if_empty")]
    pub warnings: Vec<String>,
}

/// The request to create a volume.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeBody {
    /// The driver; empty means `local`.
    pub driver: String,
    /// The options of the driver.
    pub driver_opts: Labels,
    pub labels: Labels,
    /// The name; empty creates an anonymous volume.
    pub name: String,
}

/// The identity of a volume on one node, and the version of its content.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeState {
    /// Empty if the node could not store one.
    #[serde(rename = "ID")]
    pub id: String,
    /// An opaque text that changes whenever a container or an import may have written to the volume.
    pub generation: String,
}

/// The response to an import. Releases that ignore the parameters `labels` and `id` send none.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeImported {
    /// The id of the volume; empty if it is not known.
    #[serde(rename = "ID")]
    pub id: String,
    pub warnings: Vec<String>,
}
