//! The complete description of a container (`docker inspect`).

use crate::{Descriptor, GraphDriver, Time};
use serde::{Deserialize, Serialize};

use crate::container::omitempty::null_if_empty;
use crate::container::{Config, HostConfig, MountPoint, NetworkSettings, State};

/// The complete description of a container.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Inspect {
    pub id: String,
    pub created: Time,
    /// The executable.
    pub path: String,
    pub args: Vec<String>,
    pub state: State,
    /// The ID of the image.
    pub image: String,
    /// The path on the host of the container's `/etc/resolv.conf`.
    pub resolv_conf_path: String,
    /// The path on the host of the container's `/etc/hostname`.
    pub hostname_path: String,
    /// The path on the host of the container's `/etc/hosts`.
    pub hosts_path: String,
    /// The path of the log file.
    pub log_path: String,
    /// The name with a leading slash.
    pub name: String,
    pub restart_count: u32,
    /// The storage driver.
    pub driver: String,
    /// The operating system.
    pub platform: String,
    /// Unused, always empty.
    pub mount_label: String,
    /// Unused, always empty.
    pub process_label: String,
    /// The AppArmor profile.
    pub app_armor_profile: String,
    /// The IDs of running exec processes.
    #[serde(rename = "ExecIDs", serialize_with = "null_if_empty")]
    pub exec_ids: Vec<String>,
    pub host_config: HostConfig,
    pub graph_driver: GraphDriver,
    /// The size of the writable layer in bytes, only if requested.
    pub size_rw: Option<i64>,
    /// The total size of the image and the writable layer in bytes, only if requested.
    pub size_root_fs: Option<i64>,
    pub mounts: Vec<MountPoint>,
    pub config: Config,
    pub network_settings: NetworkSettings,
    /// The manifest of the image; `None` if the image has been removed.
    pub image_manifest_descriptor: Option<Descriptor>,
}
