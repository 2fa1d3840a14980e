//! Volumes and the options for creating them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::SystemTime;

use model::VolumeId;

/// The only volume driver.
pub const DRIVER: &str = "local";
/// The label of anonymous volumes.
pub const ANONYMOUS_LABEL: &str = "com.docker.volume.anonymous";

/// A local volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    pub name: String,
    /// Absent from anonymous volumes, and from those of earlier releases while it cannot be written.
    pub id: Option<VolumeId>,
    /// The mount options of the driver.
    pub options: BTreeMap<String, String>,
    pub labels: BTreeMap<String, String>,
    /// The creation time, in whole seconds.
    pub created: SystemTime,
    /// The directory with the volume's contents.
    pub mount_point: PathBuf,
}

impl Volume {
    /// Returns `true` if the volume was created without a name.
    pub fn is_anonymous(&self) -> bool {
        self.labels.contains_key(ANONYMOUS_LABEL)
    }
}

/// The identity of a volume, and the version of its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeState {
    pub id: Option<VolumeId>,
    /// An opaque text that changes whenever a container or an import may have written to the volume.
    pub generation: String,
}

/// The state that a volume must have in order to be removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemovalCondition {
    pub id: VolumeId,
    pub generation: Option<String>,
}

/// A volume whose metadata cannot be read. Its files are kept, and it can only be removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    pub name: String,
    /// The directory with the volume's contents, unless they are on a device.
    pub mount_point: PathBuf,
    /// The error, and how to repair the volume.
    pub reason: String,
}

/// The options for creating a volume.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CreateOptions {
    /// The name; without one, the volume gets a random name and the label [`ANONYMOUS_LABEL`].
    pub name: Option<String>,
    /// The driver: [`DRIVER`] or empty.
    pub driver: String,
    /// The mount options `type`, `device` and `o`, as in Docker.
    pub options: BTreeMap<String, String>,
    pub labels: BTreeMap<String, String>,
}

impl CreateOptions {
    /// Returns the options for a volume with this name and defaults otherwise.
    pub fn named(name: &str) -> CreateOptions {
        CreateOptions { name: Some(name.to_owned()), ..CreateOptions::default() }
    }
}
