//! Properties of the daemon and its host.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::omitempty::empty;
use crate::{ClusterInfo, GenericResource, Labels};

/// Headers and body of the response to `/_ping`.
pub mod ping {
    /// The body of a `GET`.
    pub const BODY: &str = "OK";
    pub const CONTENT_TYPE: &str = "text/plain; charset=utf-8";
    /// The headers beside those of every response.
    pub const HEADERS: [(&str, &str); 3] = [
        ("Builder-Version", "2"),
        ("Cache-Control", "no-cache, no-store, must-revalidate"),
        ("Pragma", "no-cache"),
    ];
}

/// The response to `GET /version`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Version {
    pub platform: PlatformName,
    pub components: Vec<Component>,
    pub version: String,
    /// The latest version of the API.
    pub api_version: String,
    /// The earliest version of the API.
    #[serde(rename = "MinAPIVersion")]
    pub min_api_version: String,
    /// The commit of the source code.
    pub git_commit: String,
    /// The version of the compiler; the field has Go's in Docker.
    pub go_version: String,
    pub os: String,
    pub arch: String,
    #[serde(skip_serializing_if = "empty")]
    pub kernel_version: String,
    #[serde(skip_serializing_if = "empty")]
    pub build_time: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PlatformName {
    pub name: String,
}

/// A component of the daemon.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Component {
    pub name: String,
    pub version: String,
    /// Further properties.
    #[serde(skip_serializing_if = "empty")]
    pub details: Labels,
}

/// The response to `GET /info`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[allow(missing_docs, reason = "the names are Docker's and say what they hold")]
pub struct Info {
    #[serde(rename = "ID")]
    pub id: String,
    pub containers: u64,
    pub containers_running: u64,
    pub containers_paused: u64,
    pub containers_stopped: u64,
    pub images: u64,
    pub driver: String,
    pub driver_status: Vec<[String; 2]>,
    pub plugins: Plugins,
    pub memory_limit: bool,
    pub swap_limit: bool,
    pub cpu_cfs_period: bool,
    pub cpu_cfs_quota: bool,
    #[serde(rename = "CPUShares")]
    pub cpu_shares: bool,
    #[serde(rename = "CPUSet")]
    pub cpu_set: bool,
    pub pids_limit: bool,
    #[serde(rename = "IPv4Forwarding")]
    pub ipv4_forwarding: bool,
    pub debug: bool,
    pub n_fd: u64,
    pub oom_kill_disable: bool,
    pub n_goroutines: u64,
    pub system_time: String,
    pub logging_driver: String,
    pub cgroup_driver: String,
    #[serde(skip_serializing_if = "empty")]
    pub cgroup_version: String,
    pub n_events_listener: u64,
    pub kernel_version: String,
    pub operating_system: String,
    #[serde(rename = "OSVersion")]
    pub os_version: String,
    #[serde(rename = "OSType")]
    pub os_type: String,
    pub architecture: String,
    pub index_server_address: String,
    pub registry_config: RegistryConfig,
    #[serde(rename = "NCPU")]
    pub n_cpu: u64,
    pub mem_total: u64,
    pub generic_resources: Option<Vec<GenericResource>>,
    pub docker_root_dir: String,
    pub http_proxy: String,
    pub https_proxy: String,
    pub no_proxy: String,
    pub name: String,
    pub labels: Vec<String>,
    pub experimental_build: bool,
    pub server_version: String,
    pub runtimes: BTreeMap<String, Runtime>,
    pub default_runtime: String,
    pub swarm: SwarmInfo,
    pub live_restore_enabled: bool,
    pub isolation: String,
    pub init_binary: String,
    pub containerd_commit: Commit,
    pub runc_commit: Commit,
    pub init_commit: Commit,
    pub security_options: Vec<String>,
    #[serde(rename = "CDISpecDirs")]
    pub cdi_spec_dirs: Vec<String>,
    #[serde(skip_serializing_if = "empty")]
    pub discovered_devices: Vec<DiscoveredDevice>,
    #[serde(skip_serializing_if = "empty")]
    pub default_address_pools: Vec<AddressPool>,
    #[serde(skip_serializing_if = "empty")]
    pub firewall_backend: Option<FirewallBackend>,
    pub warnings: Option<Vec<String>>,
}

/// A configured range for the subnets of bridges.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AddressPool {
    pub base: String,
    /// The prefix length of each subnet.
    pub size: u8,
}

/// The packet filter that the daemon configures.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FirewallBackend {
    pub driver: String,
}

/// A device that containers can request.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DiscoveredDevice {
    /// The device driver, such as `cdi`.
    pub source: String,
    #[serde(rename = "ID")]
    pub id: String,
}

/// The available drivers, by type.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Plugins {
    pub volume: Vec<String>,
    pub network: Vec<String>,
    pub authorization: Option<Vec<String>>,
    pub log: Vec<String>,
}

/// The configuration of registries.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RegistryConfig {
    /// Networks in which registries may use plain HTTP.
    #[serde(rename = "InsecureRegistryCIDRs")]
    pub insecure_registry_cidrs: Vec<String>,
    /// Settings by name.
    pub index_configs: BTreeMap<String, serde_json::Value>,
    /// The mirrors of Docker Hub.
    pub mirrors: Option<Vec<String>>,
}

/// A container runtime.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Runtime {
    /// The path of its program.
    #[serde(skip_serializing_if = "empty")]
    pub path: String,
}

/// The commit of a program's source code.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Commit {
    #[serde(rename = "ID")]
    pub id: String,
}

/// The cluster membership of this node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SwarmInfo {
    #[serde(rename = "NodeID")]
    pub node_id: String,
    pub node_addr: String,
    /// The address of this host to which NAT translates the data path address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub translated_addr: Option<String>,
    /// `inactive`, `pending`, `active`, `error` or `locked`.
    pub local_node_state: String,
    /// Set if the node is a manager that can be used.
    pub control_available: bool,
    /// The reason if the node is not active.
    pub error: String,
    /// The managers that it knows.
    pub remote_managers: Option<Vec<Peer>>,
    /// Number of nodes; only on managers.
    #[serde(skip_serializing_if = "empty")]
    pub nodes: u64,
    /// Number of managers; only on managers.
    #[serde(skip_serializing_if = "empty")]
    pub managers: u64,
    /// The cluster without its join tokens; only on managers.
    #[serde(skip_serializing_if = "empty")]
    pub cluster: Option<ClusterInfo>,
    /// Messages for the user.
    #[serde(skip_serializing_if = "empty")]
    pub warnings: Vec<String>,
}

/// A manager.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Peer {
    #[serde(rename = "NodeID")]
    pub node_id: String,
    pub addr: String,
}
