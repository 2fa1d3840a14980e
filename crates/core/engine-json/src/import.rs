//! JSON types of the routes with which an import from Docker Swarm inspects the dockerd of a node.
//!
//! [`Dockerd`] describes that daemon. The operations are in `import-node`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The status in the last progress message of an operation that has succeeded.
pub const DONE: &str = "Done";

/// The dockerd on the host of a node. The data root and the containers are always set, the rest on request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Dockerd {
    /// Its node id in Swarm; empty outside of a swarm.
    #[serde(rename = "NodeID")]
    pub node_id: String,
    pub data_root: String,
    /// The containers that have not exited.
    pub containers: Vec<Container>,
    /// The containers of tasks that have exited, each with those of its volumes that are not empty.
    #[serde(default)]
    pub exited_tasks: Vec<Container>,
    /// Its volumes, and those that were moved from it, sorted by name.
    pub volumes: Vec<Volume>,
    /// The mounts of these volumes by containers of Drover.
    #[serde(default)]
    pub drover_mounts: Vec<DroverMount>,
    /// The ids of its images, by tag.
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    /// The ids and the manifest digests of its images.
    #[serde(default)]
    pub digests: Vec<String>,
    /// The ids of Drover's copies of these images, by those digests. With containerd's image store, the ids differ.
    #[serde(default)]
    pub copied_images: BTreeMap<String, String>,
    /// A digest of the configuration and the layers, by image id; for the images of tasks and their repeated builds.
    #[serde(default)]
    pub image_contents: BTreeMap<String, String>,
    /// The rules that an administrator has added to the chain `DOCKER-USER`.
    #[serde(default)]
    pub firewall_rules: Vec<String>,
    /// Whether the IPv4 rules of that chain could not be listed.
    #[serde(default)]
    pub firewall_unreadable: bool,
    /// The ids of Drover's images on this node, by tag.
    #[serde(default)]
    pub drover_tags: BTreeMap<String, String>,
    /// The mounts of Drover's anonymous volumes that have files.
    #[serde(default)]
    pub anonymous_mounts: Vec<DroverMount>,
    /// The space for copying the measured volumes to Drover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub import_space: Option<DiskSpace>,
    /// The space for copying them to dockerd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revert_space: Option<DiskSpace>,
}

/// What copies of volumes need of a file system, and what it has left for them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DiskSpace {
    pub directory: String,
    pub needed_bytes: u64,
    pub available_bytes: u64,
    /// 0 if the file system has no limit.
    pub needed_inodes: u64,
    pub available_inodes: u64,
}

/// A mount by a container of Drover, which prevents a move to dockerd even if the container has exited.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DroverMount {
    pub volume: String,
    pub container: String,
    /// The id of the container's service; empty for a standalone container.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
}

/// A container of dockerd.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Container {
    pub name: String,
    /// The id of its service in Swarm; empty for a standalone container.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    #[serde(rename = "ImageID", default)]
    pub image_id: String,
    /// `false` if it has been created, but not started.
    pub started: bool,
    /// The names of the volumes that it mounts.
    pub volumes: Vec<String>,
}

/// A volume of dockerd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Volume {
    pub name: String,
    pub location: Location,
    /// The options of the driver `local`, with which dockerd has created it. They may contain a password.
    #[serde(default)]
    pub options: BTreeMap<String, String>,
    /// Whether a move copies the files, since the daemons keep them on different file systems.
    pub needs_copy: bool,
    /// Why the volume is [`Location::Blocked`], and what to do.
    pub reason: String,
}

/// The daemon that has the files of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Location {
    Docker,
    Drover,
    /// A move is running or was interrupted. A move in either direction completes it.
    Moving,
    /// The volume has mount options, so that its files are elsewhere. A move creates it with the same options.
    External,
    /// The volume cannot be moved.
    Blocked,
}
