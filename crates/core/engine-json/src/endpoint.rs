//! Endpoints of services: published ports and virtual IPs.

use std::net::IpAddr;

use model::{EndpointMode, Invalid, NetworkId, PortSpec, Protocol, PublishMode};
use serde::{Deserialize, Serialize};

use crate::omitempty::empty;

/// The endpoint in the spec of a service.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct EndpointSpec {
    /// `vip` or `dnsrr`; empty means `vip`.
    pub mode: String,
    pub ports: Vec<PortConfig>,
}

/// A published port.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PortConfig {
    /// An optional name.
    pub name: String,
    /// `tcp`, `udp` or `sctp`; empty means `tcp`.
    pub protocol: String,
    /// The port of the container.
    pub target_port: u32,
    /// The published port; 0 means that one is allocated.
    pub published_port: u32,
    /// `ingress` or `host`; empty means `ingress`.
    pub publish_mode: String,
    /// The addresses on which an allocated port is open; empty for all. An extension. Specs have a label instead: see
    /// [`move_host_ips_to_labels`](crate::move_host_ips_to_labels).
    #[serde(rename = "HostIPs")]
    pub host_ips: Vec<IpAddr>,
}

/// The allocated endpoint of a service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Endpoint {
    /// The spec for which it was allocated.
    pub spec: EndpointSpec,
    /// The ports, with all published ports allocated.
    #[serde(skip_serializing_if = "empty")]
    pub ports: Vec<PortConfig>,
    #[serde(rename = "VirtualIPs", skip_serializing_if = "empty")]
    pub virtual_ips: Vec<VirtualIp>,
}

/// The virtual IP of a service on one network.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VirtualIp {
    #[serde(rename = "NetworkID", skip_serializing_if = "empty")]
    pub network_id: String,
    /// The address with the prefix length of its subnet.
    #[serde(skip_serializing_if = "empty")]
    pub addr: String,
}

impl TryFrom<EndpointSpec> for model::EndpointSpec {
    type Error = Invalid;

    fn try_from(EndpointSpec { mode, ports }: EndpointSpec) -> Result<Self, Invalid> {
        let mode = match mode.as_str() {
            "" | "vip" => EndpointMode::Vip,
            "dnsrr" => EndpointMode::Dnsrr,
            other => return Err(Invalid::because(format!("invalid resolution mode: {other:?}"))),
        };
        Ok(Self {
            route_format: None,
            shares_middlewares: false,
            mode,
            ports: ports.into_iter().map(PortSpec::try_from).collect::<Result<_, _>>()?,
        })
    }
}

impl From<&model::EndpointSpec> for EndpointSpec {
    fn from(
        model::EndpointSpec { mode, ports, route_format: _, shares_middlewares: _ }: &model::EndpointSpec,
    ) -> Self {
        let mode = match mode {
            EndpointMode::Vip => "vip",
            EndpointMode::Dnsrr => "dnsrr",
        };
        // A client that changes the label must not send the former addresses back.
        let ports = ports.iter().map(|port| PortConfig { host_ips: Vec::new(), ..port.into() });
        Self { mode: mode.into(), ports: ports.collect() }
    }
}

impl TryFrom<PortConfig> for PortSpec {
    type Error = Invalid;

    fn try_from(port: PortConfig) -> Result<Self, Invalid> {
        let PortConfig { name, protocol, target_port, published_port, publish_mode, host_ips } = port;
        let protocol = match protocol.to_ascii_lowercase().as_str() {
            "" | "tcp" => Protocol::Tcp,
            "udp" => Protocol::Udp,
            "sctp" => Protocol::Sctp,
            _ => {
                return Err(Invalid::because(format!(
                    "invalid port protocol {protocol:?}: use tcp, udp or sctp"
                )));
            }
        };
        let mode = match publish_mode.to_ascii_lowercase().as_str() {
            "" | "ingress" => PublishMode::Ingress,
            "host" => PublishMode::Host,
            _ => {
                return Err(Invalid::because(format!(
                    "invalid publish mode {publish_mode:?}: use ingress or host"
                )));
            }
        };
        let number = |port: u32| {
            u16::try_from(port)
                .map_err(|_| Invalid::because(format!("invalid port {port}: the highest port is 65535")))
        };
        Ok(Self {
            name,
            protocol,
            target: number(target_port)?,
            published: number(published_port)?,
            mode,
            host_ips,
        })
    }
}

impl From<&PortSpec> for PortConfig {
    fn from(PortSpec { name, protocol, target, published, mode, host_ips }: &PortSpec) -> Self {
        let mode = match mode {
            PublishMode::Ingress => "ingress",
            PublishMode::Host => "host",
        };
        Self {
            name: name.clone(),
            protocol: protocol.as_str().into(),
            target_port: (*target).into(),
            published_port: (*published).into(),
            publish_mode: mode.into(),
            host_ips: host_ips.clone(),
        }
    }
}

impl Endpoint {
    /// Converts an endpoint. `prefix_of` returns the prefix length of an address on a network.
    pub fn new(
        endpoint: &model::Endpoint,
        prefix_of: &dyn Fn(NetworkId, std::net::Ipv4Addr) -> Option<u8>,
    ) -> Self {
        let model::Endpoint { spec, ports, virtual_ips } = endpoint;
        let virtual_ips = virtual_ips
            .iter()
            .map(|model::VirtualIp { network, address }| VirtualIp {
                network_id: network.to_string(),
                addr: match prefix_of(*network, *address) {
                    Some(prefix) => format!("{address}/{}", model::Subnet::prefix_of(*address, prefix)),
                    None => address.to_string(),
                },
            })
            .collect();
        Self {
            spec: spec.as_ref().map(EndpointSpec::from).unwrap_or_default(),
            ports: ports.iter().map(PortConfig::from).collect(),
            virtual_ips,
        }
    }
}
