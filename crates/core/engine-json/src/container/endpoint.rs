//! The endpoints of containers on networks.

use std::collections::BTreeMap;

use crate::Labels;
use serde::{Deserialize, Serialize};

use crate::container::PortBinding;
use crate::container::omitempty::{empty, null_if_empty};

/// The endpoints of a new container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkingConfig {
    /// The endpoints by network name.
    pub endpoints_config: BTreeMap<String, EndpointSettings>,
}

/// A container's endpoint on one network: the requested settings and the assigned addresses.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct EndpointSettings {
    /// The requested addresses.
    #[serde(rename = "IPAMConfig")]
    pub ipam_config: Option<EndpointIpam>,
    /// Legacy links to other containers.
    #[serde(serialize_with = "null_if_empty")]
    pub links: Vec<String>,
    /// Additional DNS names of the container on this network.
    #[serde(serialize_with = "null_if_empty")]
    pub aliases: Vec<String>,
    pub mac_address: String,
    #[serde(serialize_with = "null_if_empty")]
    pub driver_opts: Labels,
    /// The priority for the choice of the default gateway; the highest value wins.
    pub gw_priority: i64,
    #[serde(rename = "NetworkID")]
    pub network_id: String,
    #[serde(rename = "EndpointID")]
    pub endpoint_id: String,
    pub gateway: String,
    #[serde(rename = "IPAddress")]
    pub ip_address: String,
    #[serde(rename = "IPPrefixLen")]
    pub ip_prefix_len: u8,
    #[serde(rename = "IPv6Gateway")]
    pub ipv6_gateway: String,
    #[serde(rename = "GlobalIPv6Address")]
    pub global_ipv6_address: String,
    #[serde(rename = "GlobalIPv6PrefixLen")]
    pub global_ipv6_prefix_len: u8,
    /// The DNS names that resolve to this endpoint.
    #[serde(rename = "DNSNames", serialize_with = "null_if_empty")]
    pub dns_names: Vec<String>,
}

/// The request to connect a container to a network.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkConnect {
    pub container: String,
    pub endpoint_config: Option<EndpointSettings>,
}

/// The request to disconnect a container from a network.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkDisconnect {
    pub container: String,
    /// Whether to disconnect even if the container cannot be updated.
    pub force: bool,
}

/// The requested addresses of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct EndpointIpam {
    #[serde(rename = "IPv4Address", skip_serializing_if = "empty")]
    pub ipv4_address: String,
    #[serde(rename = "IPv6Address", skip_serializing_if = "empty")]
    pub ipv6_address: String,
    #[serde(rename = "LinkLocalIPs", skip_serializing_if = "empty")]
    pub link_local_ips: Vec<String>,
}

/// The network settings of a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkSettings {
    /// Unused, always empty.
    pub bridge: String,
    /// The ID of the network namespace.
    #[serde(rename = "SandboxID")]
    pub sandbox_id: String,
    /// The path of the network namespace.
    pub sandbox_key: String,
    /// The ports and their bindings on the host; `None` for ports that are exposed but not published.
    pub ports: BTreeMap<String, Option<Vec<PortBinding>>>,
    /// Unused, always `false`.
    pub hairpin_mode: bool,
    /// Unused, always empty.
    #[serde(rename = "LinkLocalIPv6Address")]
    pub link_local_ipv6_address: String,
    /// Unused, always 0.
    #[serde(rename = "LinkLocalIPv6PrefixLen")]
    pub link_local_ipv6_prefix_len: u8,
    /// Unused, always `None`.
    #[serde(rename = "SecondaryIPAddresses")]
    pub secondary_ip_addresses: Option<Vec<Address>>,
    /// Unused, always `None`.
    #[serde(rename = "SecondaryIPv6Addresses")]
    pub secondary_ipv6_addresses: Option<Vec<Address>>,
    /// The ID of the endpoint on the default bridge network. The following fields describe the same endpoint.
    #[serde(rename = "EndpointID")]
    pub endpoint_id: String,
    pub gateway: String,
    #[serde(rename = "GlobalIPv6Address")]
    pub global_ipv6_address: String,
    #[serde(rename = "GlobalIPv6PrefixLen")]
    pub global_ipv6_prefix_len: u8,
    #[serde(rename = "IPAddress")]
    pub ip_address: String,
    #[serde(rename = "IPPrefixLen")]
    pub ip_prefix_len: u8,
    #[serde(rename = "IPv6Gateway")]
    pub ipv6_gateway: String,
    pub mac_address: String,
    /// The endpoints by network name.
    pub networks: BTreeMap<String, EndpointSettings>,
}

/// An IP address with its prefix length.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Address {
    pub addr: String,
    pub prefix_len: u8,
}
