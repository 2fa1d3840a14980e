//! Networks of the cluster, in the attachments of tasks and in the routes for networks.

use std::collections::BTreeMap;

use model::Subnet;
use serde::{Deserialize, Serialize};

use crate::omitempty::empty;
use crate::{Driver, Labels, NetworkContainer, NetworkPeer, NetworkService, ObjectVersion, Time};

/// A network in the attachment of a task.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Network {
    #[serde(rename = "ID")]
    pub id: String,
    pub version: ObjectVersion,
    pub created_at: Time,
    pub updated_at: Time,
    pub spec: NetworkSpec,
    /// The driver with its current options.
    pub driver_state: Driver,
    /// The allocated subnet.
    #[serde(rename = "IPAMOptions", skip_serializing_if = "empty")]
    pub ipam_options: Option<IpamOptions>,
}

/// The spec of a network.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkSpec {
    /// Unique in the cluster.
    pub name: String,
    #[serde_with(skip_apply)]
    pub labels: Labels,
    pub driver_configuration: Option<Driver>,
    /// Tasks have no route to external networks.
    pub internal: bool,
    /// Standalone containers can be attached.
    pub attachable: bool,
    /// The network carries published ports.
    pub ingress: bool,
    /// The requested address management (IPAM).
    #[serde(rename = "IPAMOptions")]
    pub ipam_options: Option<IpamOptions>,
    /// Always `swarm`.
    pub scope: String,
}

/// Address management (IPAM).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct IpamOptions {
    pub driver: Driver,
    #[serde(skip_serializing_if = "empty")]
    pub configs: Vec<IpamConfig>,
}

/// An address pool.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct IpamConfig {
    pub subnet: String,
    /// The part of the subnet from which addresses are allocated.
    pub range: String,
    pub gateway: String,
}

/// The attachment of a task to a network.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkAttachment {
    pub network: Network,
    /// Addresses with their prefix length.
    #[serde(skip_serializing_if = "empty")]
    pub addresses: Vec<String>,
}

/// A network in the spec of a task.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkAttachmentConfig {
    /// The network's id or name.
    pub target: String,
    /// Further DNS names on that network.
    pub aliases: Vec<String>,
    pub driver_opts: Labels,
}

impl From<NetworkAttachmentConfig> for model::NetworkAttachment {
    fn from(NetworkAttachmentConfig { target, aliases, driver_opts }: NetworkAttachmentConfig) -> Self {
        Self { target, aliases, driver_opts }
    }
}

impl From<&model::NetworkAttachment> for NetworkAttachmentConfig {
    fn from(attachment: &model::NetworkAttachment) -> Self {
        let model::NetworkAttachment { target, aliases, driver_opts } = attachment.clone();
        Self { target, aliases, driver_opts }
    }
}

/// A network in the routes for networks.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkInspect {
    pub name: String,
    pub id: String,
    pub created: Time,
    /// `swarm` or `local`.
    pub scope: String,
    pub driver: String,
    #[serde(rename = "EnableIPv4")]
    pub enable_ipv4: bool,
    #[serde(rename = "EnableIPv6")]
    pub enable_ipv6: bool,
    #[serde(rename = "IPAM")]
    pub ipam: NetworkIpam,
    /// Containers have no route to external networks.
    pub internal: bool,
    /// Standalone containers can be attached.
    pub attachable: bool,
    /// The network carries published ports.
    pub ingress: bool,
    /// A network from which the configuration is taken.
    pub config_from: ConfigFrom,
    /// The network only holds configuration for others.
    pub config_only: bool,
    /// Containers of this host on it, by id.
    pub containers: BTreeMap<String, NetworkContainer>,
    pub options: Labels,
    pub labels: Labels,
    /// The participating nodes; only on request.
    #[serde(skip_serializing_if = "empty")]
    pub peers: Vec<NetworkPeer>,
    /// The services on it, by name; only on request.
    #[serde(skip_serializing_if = "empty")]
    pub services: BTreeMap<String, NetworkService>,
}

/// A network from which another takes its configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ConfigFrom {
    pub network: String,
}

/// Address management (IPAM) in the routes for networks.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkIpam {
    pub driver: String,
    pub options: Option<Labels>,
    pub config: Vec<NetworkIpamConfig>,
}

/// An address pool in the routes for networks.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkIpamConfig {
    pub subnet: String,
    /// The part of the subnet from which addresses are allocated.
    #[serde(rename = "IPRange")]
    pub ip_range: String,
    pub gateway: String,
    /// Addresses that are never allocated, by name.
    pub auxiliary_addresses: Labels,
}

impl Network {
    /// Converts a predefined network of every node, for the attachment of a task.
    pub fn predefined(network: model::PredefinedNetwork) -> Self {
        let driver = Driver { name: network.name().into(), options: Labels::new() };
        let at = Time::from(model::Timestamp(0));
        Self {
            id: network.id().to_string(),
            created_at: at,
            updated_at: at,
            spec: NetworkSpec {
                name: network.name().into(),
                labels: [("com.docker.swarm.predefined".to_owned(), "true".to_owned())].into(),
                driver_configuration: Some(driver.clone()),
                scope: "swarm".into(),
                ..NetworkSpec::default()
            },
            driver_state: driver,
            ..Self::default()
        }
    }

    /// Converts a network.
    pub fn new(network: &model::Network) -> Self {
        Self {
            id: network.id.to_string(),
            version: network.meta.version.into(),
            created_at: network.meta.created_at.into(),
            updated_at: network.meta.updated_at.into(),
            spec: NetworkSpec::from(&network.spec),
            driver_state: driver_state(network),
            ipam_options: network.subnet.map(|_| IpamOptions {
                driver: Driver {
                    name: ipam_driver(&network.spec.ipam),
                    options: ipam_options(&network.spec),
                },
                configs: network.subnets().map(|subnet| allocated(network, subnet)).collect(),
            }),
        }
    }
}

impl NetworkInspect {
    /// Converts a network of the cluster.
    pub fn new(network: &model::Network) -> Self {
        let model::NetworkSpec {
            name,
            labels,
            driver: _,
            driver_opts: _,
            internal,
            attachable,
            ingress,
            ipam,
            config_from,
        } = &network.spec;
        let state = driver_state(network);
        let on_each_node =
            ipam.pools.first().and_then(|pool| pool.subnet).filter(|_| !network.spec.is_overlay());
        let config =
            network.subnet.or(on_each_node).into_iter().chain(network.subnets().skip(1)).map(|subnet| {
                let auxiliary_addresses = network.pool_of(subnet).map(auxiliary).unwrap_or_default();
                let IpamConfig { subnet, range, gateway } = allocated(network, subnet);
                NetworkIpamConfig { subnet, ip_range: range, gateway, auxiliary_addresses }
            });
        Self {
            name: name.clone(),
            id: network.id.to_string(),
            created: network.meta.created_at.into(),
            scope: "swarm".into(),
            driver: state.name,
            enable_ipv4: true,
            enable_ipv6: false,
            ipam: NetworkIpam {
                driver: ipam_driver(ipam),
                options: (!ipam.options.is_empty()).then(|| ipam_options(&network.spec)),
                config: config.collect(),
            },
            internal: *internal,
            attachable: *attachable,
            ingress: *ingress,
            config_from: ConfigFrom { network: config_from.clone() },
            config_only: false,
            containers: BTreeMap::new(),
            options: state.options,
            labels: labels.clone(),
            peers: Vec::new(),
            services: BTreeMap::new(),
        }
    }

    /// Converts a predefined network of every node, as services refer to it.
    pub fn predefined(network: model::PredefinedNetwork) -> Self {
        Self {
            name: network.name().into(),
            id: network.id().to_string(),
            created: model::Timestamp(0).into(),
            scope: "swarm".into(),
            driver: network.name().into(),
            enable_ipv4: true,
            ipam: NetworkIpam { driver: "default".into(), ..NetworkIpam::default() },
            labels: [("com.docker.swarm.predefined".to_owned(), "true".to_owned())].into(),
            ..Self::default()
        }
    }
}

fn driver_state(network: &model::Network) -> Driver {
    let mut options = network.spec.driver_opts.clone();
    if let Some(vni) = network.vni {
        options.insert("com.docker.network.driver.overlay.vxlanid_list".into(), vni.to_string());
    }
    let name = if network.spec.driver.is_empty() { "overlay" } else { network.spec.driver.as_str() };
    Driver { name: name.into(), options }
}

fn ipam_driver(ipam: &model::Ipam) -> String {
    if ipam.driver.is_empty() { "default".into() } else { ipam.driver.clone() }
}

/// Returns the IPAM options. As in Swarm, an overlay that has any also reports its order of allocation.
fn ipam_options(spec: &model::NetworkSpec) -> Labels {
    let mut options = spec.ipam.options.clone();
    if spec.is_overlay() && !options.is_empty() {
        options.entry(model::NetworkSpec::SERIAL_OPTION.to_owned()).or_insert_with(|| "true".to_owned());
    }
    options
}

fn auxiliary(pool: &model::IpamPool) -> Labels {
    pool.auxiliary.iter().map(|(name, address)| (name.clone(), address.to_string())).collect()
}

fn allocated(network: &model::Network, subnet: Subnet) -> IpamConfig {
    let range = network.pool_of(subnet).and_then(|pool| pool.range);
    IpamConfig {
        subnet: subnet.to_string(),
        range: range.map(|range| range.to_string()).unwrap_or_default(),
        gateway: network
            .subnet
            .and(network.gateway_of(subnet))
            .map(|gateway| gateway.to_string())
            .unwrap_or_default(),
    }
}

impl From<&model::NetworkSpec> for NetworkSpec {
    fn from(spec: &model::NetworkSpec) -> Self {
        let model::NetworkSpec {
            name,
            labels,
            driver,
            driver_opts,
            internal,
            attachable,
            ingress,
            ipam,
            config_from: _,
        } = spec;
        let has_driver = !driver.is_empty() || !driver_opts.is_empty();
        let has_ipam = *ipam != model::Ipam::default();
        Self {
            name: name.clone(),
            labels: labels.clone(),
            driver_configuration: has_driver
                .then(|| Driver { name: driver.clone(), options: driver_opts.clone() }),
            internal: *internal,
            attachable: *attachable,
            ingress: *ingress,
            ipam_options: has_ipam.then(|| IpamOptions {
                driver: Driver { name: ipam.driver.clone(), options: ipam.options.clone() },
                configs: ipam.pools.iter().map(IpamConfig::from).collect(),
            }),
            scope: "swarm".into(),
        }
    }
}

impl From<&model::IpamPool> for IpamConfig {
    fn from(model::IpamPool { subnet, range, gateway, auxiliary: _ }: &model::IpamPool) -> Self {
        Self {
            subnet: subnet.map(|subnet| subnet.to_string()).unwrap_or_default(),
            range: range.map(|range| range.to_string()).unwrap_or_default(),
            gateway: gateway.map(|gateway| gateway.to_string()).unwrap_or_default(),
        }
    }
}
