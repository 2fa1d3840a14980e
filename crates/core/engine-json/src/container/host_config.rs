//! The host-dependent part of a container's configuration.

use std::collections::BTreeMap;

use crate::{GoDeserializer, Labels, Mount};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::container::Resources;
use crate::container::omitempty::{deserialize_fields, empty, null_if_empty};

/// The host-dependent part of a container's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, remote = "Self")]
pub struct HostConfig {
    /// Bind mounts and volumes in the short syntax `source:target[:options]`.
    #[serde(serialize_with = "null_if_empty")]
    pub binds: Vec<String>,
    /// A file to which the client writes the container's ID.
    #[serde(rename = "ContainerIDFile")]
    pub container_id_file: String,
    pub log_config: LogConfig,
    /// `default`, `bridge`, `host`, `none`, `container:NAME` or the name of a network.
    pub network_mode: String,
    /// The host ports by container port, such as `80/tcp`.
    pub port_bindings: BTreeMap<String, Vec<PortBinding>>,
    pub restart_policy: RestartPolicy,
    /// Whether the container is removed when it exits.
    pub auto_remove: bool,
    /// The driver for volumes created together with the container.
    pub volume_driver: String,
    /// Containers whose volumes are mounted too, each as `NAME[:ro]`.
    #[serde(serialize_with = "null_if_empty")]
    pub volumes_from: Vec<String>,
    /// The height and width of the client's terminal.
    pub console_size: [u32; 2],
    /// Metadata for the OCI runtime.
    #[serde(skip_serializing_if = "empty")]
    pub annotations: Labels,
    /// The capabilities in addition to the default ones.
    #[serde(serialize_with = "null_if_empty")]
    pub cap_add: Vec<String>,
    /// The default capabilities to drop.
    #[serde(serialize_with = "null_if_empty")]
    pub cap_drop: Vec<String>,
    /// `host` or `private`; empty selects the default.
    pub cgroupns_mode: String,
    pub dns: Vec<String>,
    pub dns_options: Vec<String>,
    pub dns_search: Vec<String>,
    /// Additional entries of `/etc/hosts`, each as `NAME:ADDRESS`.
    #[serde(serialize_with = "null_if_empty")]
    pub extra_hosts: Vec<String>,
    /// The supplementary groups.
    #[serde(serialize_with = "null_if_empty")]
    pub group_add: Vec<String>,
    /// `none`, `private`, `shareable`, `host` or `container:NAME`; empty selects the default.
    pub ipc_mode: String,
    /// The container whose cgroup is shared.
    pub cgroup: String,
    /// Legacy links to other containers, each as `NAME:ALIAS`.
    #[serde(serialize_with = "null_if_empty")]
    pub links: Vec<String>,
    /// The adjustment of the kernel's OOM score, from -1000 to 1000.
    pub oom_score_adj: i64,
    /// `host` or `container:NAME`; empty selects a private PID namespace.
    pub pid_mode: String,
    /// Whether the container runs with extended privileges: all capabilities, and access to all devices.
    pub privileged: bool,
    /// Whether all exposed ports are published on ephemeral host ports.
    pub publish_all_ports: bool,
    /// Whether the root file system is mounted read-only.
    pub readonly_rootfs: bool,
    /// Options for AppArmor, seccomp and other security modules.
    #[serde(serialize_with = "null_if_empty")]
    pub security_opt: Vec<String>,
    /// Options of the storage driver.
    #[serde(skip_serializing_if = "empty")]
    pub storage_opt: Labels,
    /// tmpfs mounts: their options by path.
    #[serde(skip_serializing_if = "empty")]
    pub tmpfs: Labels,
    /// `host`; empty selects a private UTS namespace.
    #[serde(rename = "UTSMode")]
    pub uts_mode: String,
    /// `host`; empty selects the default.
    pub userns_mode: String,
    /// The size of `/dev/shm` in bytes; 0 selects the default.
    pub shm_size: i64,
    /// Kernel parameters in the container's namespaces.
    #[serde(skip_serializing_if = "empty")]
    pub sysctls: Labels,
    /// The OCI runtime; empty selects the default.
    #[serde(skip_serializing_if = "empty")]
    pub runtime: String,
    /// Only for Windows.
    pub isolation: String,
    #[serde(flatten, skip_deserializing)]
    pub resources: Resources,
    /// Mounts in the long syntax.
    #[serde(skip_serializing_if = "empty")]
    pub mounts: Vec<Mount>,
    /// Paths in `/proc` and `/sys` to hide; `None` selects the default ones.
    pub masked_paths: Option<Vec<String>>,
    /// Paths in `/proc` and `/sys` to make read-only; `None` selects the default ones.
    pub readonly_paths: Option<Vec<String>>,
    /// Whether an init process forwards signals and reaps zombies; `None` selects the default.
    #[serde(skip_serializing_if = "empty")]
    pub init: Option<bool>,
}

impl Serialize for HostConfig {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for HostConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Value::deserialize(deserializer)?;
        let resources = deserialize_fields(value.clone())?;
        let own = Self::deserialize(GoDeserializer(value))
            .map_err(|error| D::Error::custom(error.into_reason()))?;
        Ok(Self { resources, ..own })
    }
}

/// The logging driver and its options.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LogConfig {
    /// The driver; empty selects the default.
    #[serde(rename = "Type")]
    pub kind: String,
    pub config: Labels,
}

/// A host address and port to which a container port is published.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PortBinding {
    /// An address of the host; empty selects all addresses.
    pub host_ip: String,
    /// A port or a port range of the host; empty selects an ephemeral port.
    pub host_port: String,
}

/// The policy for restarting a container after it exits.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RestartPolicy {
    /// `no`, `always`, `unless-stopped` or `on-failure`; empty means `no`.
    pub name: String,
    /// The maximum number of restarts for `on-failure`; 0 means unlimited.
    pub maximum_retry_count: i64,
}
