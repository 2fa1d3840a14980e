//! The description of a container in a list (`docker ps`).

use std::collections::BTreeMap;

use crate::{Descriptor, Labels};
use serde::{Deserialize, Serialize};

use crate::container::omitempty::empty;
use crate::container::{EndpointSettings, Health, MountPoint};

/// The description of a container in a list.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Summary {
    pub id: String,
    /// The names, each with a leading slash.
    pub names: Vec<String>,
    /// The image reference as given by the user.
    pub image: String,
    /// The ID of the image.
    #[serde(rename = "ImageID")]
    pub image_id: String,
    /// The manifest of the image; `None` if the image has been removed.
    pub image_manifest_descriptor: Option<Descriptor>,
    pub command: String,
    /// The creation time in seconds since the Unix epoch.
    pub created: i64,
    pub ports: Vec<Port>,
    /// The size of the writable layer in bytes, only if requested.
    #[serde(skip_serializing_if = "empty")]
    pub size_rw: i64,
    /// The total size of the image and the writable layer in bytes, only if requested.
    #[serde(skip_serializing_if = "empty")]
    pub size_root_fs: i64,
    pub labels: Labels,
    /// `created`, `running`, `paused`, `restarting`, `removing`, `exited` or `dead`.
    pub state: String,
    /// The state in readable form, such as `Up 5 minutes`.
    pub status: String,
    pub host_config: SummaryHostConfig,
    /// Since API 1.52.
    pub health: Option<SummaryHealth>,
    pub network_settings: SummaryNetworks,
    pub mounts: Vec<MountPoint>,
}

/// The health of a container in a list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SummaryHealth {
    /// `none`, `starting`, `healthy` or `unhealthy`.
    pub status: String,
    /// The number of consecutive failed checks.
    pub failing_streak: i64,
}

impl From<Option<Health>> for SummaryHealth {
    fn from(health: Option<Health>) -> Self {
        match health {
            Some(Health { status, failing_streak, log: _ }) => Self { status, failing_streak },
            None => Self { status: "none".to_owned(), failing_streak: 0 },
        }
    }
}

/// A port of a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Port {
    /// The host address to which the port is published.
    #[serde(rename = "IP", skip_serializing_if = "empty")]
    pub ip: String,
    /// The port in the container.
    pub private_port: u16,
    /// The port on the host.
    #[serde(skip_serializing_if = "empty")]
    pub public_port: u16,
    /// `tcp`, `udp` or `sctp`.
    #[serde(rename = "Type")]
    pub kind: String,
}

/// The part of [`HostConfig`](crate::container::HostConfig) that is included in lists.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SummaryHostConfig {
    pub network_mode: String,
    /// Metadata for the OCI runtime.
    pub annotations: Labels,
}

/// The networks of a container in a list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SummaryNetworks {
    /// The endpoints by network name.
    pub networks: BTreeMap<String, EndpointSettings>,
}
