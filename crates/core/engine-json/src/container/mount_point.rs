//! The mounts of a container, as reported by inspect.

use serde::{Deserialize, Serialize};

use crate::container::omitempty::empty;

/// A mount of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct MountPoint {
    /// `bind`, `volume`, `tmpfs` or `image`.
    #[serde(rename = "Type", skip_serializing_if = "empty")]
    pub kind: String,
    /// The name of the volume.
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
    /// The path on the host.
    pub source: String,
    /// The path in the container.
    pub destination: String,
    #[serde(skip_serializing_if = "empty")]
    pub driver: String,
    /// The mount options as given by the user.
    pub mode: String,
    #[serde(rename = "RW")]
    pub rw: bool,
    /// The mount propagation, such as `rprivate`.
    pub propagation: String,
}
