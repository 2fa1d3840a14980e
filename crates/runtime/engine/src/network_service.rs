//! The networks of a host as its containers use them: endpoints, addresses and DNS names.

mod container_network;
mod instances;
mod local_networks;

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use container_config::endpoint_options::{interface_name, interface_options};
use container_config::endpoints::{self, GatewayCandidate};
use container_config::links::Link;
use engine_json::container::EndpointSettings;
use local_network::LocalNetworks;
use network::{GATEWAY_NETWORK, LocalAttachment, LocalEndpoint, Network};

use crate::overlays::attach_error;
use crate::record::{Origin, Record};
use crate::table::{ContainerEntry, SharedTable};
use crate::{
    AttachedContainer, ClusterNetworks, ContainerDns, Dependencies, Error, Events, NamedEndpoint, NetworkLink,
};
pub(crate) use container_network::ContainerNetwork;

/// The length of a container ID. Only its short form is a DNS name.
const ID_LENGTH: usize = 64;

/// The networks of one run of a container.
pub(crate) struct NetworkPlan {
    /// The networks in the order of the container's interfaces.
    pub networks: Vec<ContainerNetwork>,
    /// The endpoints to create, without published ports.
    pub attachment: LocalAttachment,
    /// The host address for published ports without one.
    pub default_host_ip: Option<Ipv4Addr>,
}

/// The networks that containers can be connected to. It reads the records of containers, and changes none.
pub struct NetworkService {
    network: Network,
    local_networks: LocalNetworks,
    cluster_networks: Arc<dyn ClusterNetworks>,
    dns: Arc<dyn ContainerDns>,
    table: SharedTable,
    events: Events,
    /// Serializes updates of the DNS names of networks.
    dns_update_lock: Mutex<()>,
    /// Locked while an instance is created or removed, and until a task has joined it.
    reservations: tokio::sync::Mutex<instances::Reservations>,
}

impl NetworkService {
    pub(crate) fn new(dependencies: Dependencies, table: SharedTable, events: Events) -> NetworkService {
        let Dependencies { network, local_networks, cluster_networks, dns, .. } = dependencies;
        NetworkService {
            network,
            local_networks,
            cluster_networks,
            dns,
            table,
            events,
            dns_update_lock: Mutex::default(),
            reservations: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the existing networks that a container is connected to. Those of tasks are managed by their service.
    pub(crate) fn connected_networks(&self, record: &Record) -> Vec<ContainerNetwork> {
        if record.origin == Origin::Task {
            return Vec::new();
        }
        let endpoint_settings = &record.networking.endpoints_config;
        let names = endpoints::interface_order(&record.host_config.network_mode, endpoint_settings);
        let find =
            |name: &str| self.find_known_network(name, &endpoint_settings[name], &record.overlays).ok();
        names.into_iter().filter_map(find).collect()
    }

    /// Determines the endpoints of a container and its default gateway.
    pub(crate) fn plan_networks(&self, record: &Record) -> Result<NetworkPlan, Error> {
        let mut endpoint_settings = record.networking.endpoints_config.clone();
        if endpoint_settings.is_empty() {
            // Disconnected from all networks: as in Docker, it starts on the network of its network mode.
            endpoint_settings = endpoints::requested_endpoints(&record.host_config, &record.networking)?;
        }
        let (mut networks, mut local_endpoints) = (Vec::new(), Vec::new());
        for name in endpoints::interface_order(&record.host_config.network_mode, &endpoint_settings) {
            let network = self.find_known_network(name, &endpoint_settings[name], &record.overlays)?;
            local_endpoints.push(local_endpoint(record, &network, &endpoint_settings[name])?);
            networks.push((network, endpoint_settings[name].gw_priority));
        }
        let candidates: Vec<GatewayCandidate<'_>> = networks
            .iter()
            .map(|(network, priority)| GatewayCandidate {
                name: &network.name,
                priority: *priority,
                is_internal: network.is_internal(),
                is_overlay: network.is_overlay(),
            })
            .collect();
        let default_gateway = endpoints::default_gateway_network(&candidates)
            .and_then(|name| networks.iter().find(|(network, _)| network.name == name));
        let mut egress_network = default_gateway.map(|(network, _)| network.local_network_id());
        if default_gateway.is_some_and(|(network, _)| network.is_overlay()) {
            // An overlay reaches only its own containers, so a gateway on this host is added for all other traffic.
            egress_network = Some(GATEWAY_NETWORK);
            local_endpoints
                .push(LocalEndpoint { network: GATEWAY_NETWORK.to_owned(), ..LocalEndpoint::default() });
        }
        Ok(NetworkPlan {
            attachment: LocalAttachment {
                endpoints: local_endpoints,
                default_route_network: egress_network.map(str::to_owned),
                host_ports: Vec::new(),
            },
            default_host_ip: default_gateway.and_then(|(network, _)| match network.local_network_id() {
                network::DEFAULT_NETWORK => Some(self.network.settings().host_ip),
                _ => network.default_host_ip(),
            }),
            networks: networks.into_iter().map(|(network, _)| network).collect(),
        })
    }

    /// Updates the DNS names of networks from their current containers.
    pub(crate) fn update_dns(&self, networks: &[ContainerNetwork]) {
        if !networks.iter().any(ContainerNetwork::has_local_dns) {
            return;
        }
        // Locked before the endpoints are read, so that an older state never overwrites a newer one.
        let _guard = self.lock_name_updates();
        for network in networks.iter().filter(|network| network.has_local_dns()) {
            let interfaces = self.network.local_interfaces(&network.id);
            let members = interfaces.into_iter().filter_map(|(container, interface)| {
                let names = dns_names(&self.table.find(&container).ok()?.record(), &network.name);
                let ipv6_address = interface.ipv6.map(|ipv6| ipv6.address.addr());
                Some(NamedEndpoint { names, address: interface.address, ipv6_address })
            });
            self.dns.set_network_names(&network.id, &network.name, members.collect());
        }
    }

    /// Locks updates of DNS names and of the entries of links in `/etc/hosts`.
    pub(crate) fn lock_name_updates(&self) -> MutexGuard<'_, ()> {
        self.dns_update_lock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the DNS names of all user-defined networks, and the links of all running containers.
    pub(crate) fn update_all_dns(&self) {
        let all = self.local_networks.all();
        let networks = all.iter().filter_map(|definition| {
            self.find_known_network(&definition.inspect.id, &EndpointSettings::default(), &[]).ok()
        });
        self.update_dns(&networks.collect::<Vec<_>>());
        for entry in self.network.local_attachments().keys().filter_map(|id| self.table.find(id).ok()) {
            let record = entry.record().clone();
            self.set_dns_links(&record, &self.connected_networks(&record));
        }
    }

    /// Releases a container's address on a cluster network.
    pub(crate) async fn detach_from_overlay(&self, entry: &ContainerEntry, network: &ContainerNetwork) {
        if network.is_overlay() {
            self.cluster_networks.detach_container(&entry.id, Some(&network.id)).await;
        }
    }

    /// Passes the links of a running container on these networks to the DNS server.
    pub(crate) fn set_dns_links(&self, record: &Record, networks: &[ContainerNetwork]) {
        let mut all = Vec::new();
        for network in networks.iter().filter(|network| network.has_dns()) {
            for Link { mut target, alias } in record.links_on(&network.name) {
                if target.len() == ID_LENGTH && target.chars().all(|c| c.is_ascii_hexdigit()) {
                    target.truncate(format::SHORT_ID_LENGTH);
                }
                all.push(NetworkLink { network_id: network.id.clone(), alias, target });
            }
        }
        self.dns.set_links(&record.id, all);
    }

    /// Returns the container's endpoints, with addresses allocated on cluster networks.
    pub(crate) async fn allocate_addresses(
        &self,
        record: &Record,
        plan: &NetworkPlan,
    ) -> Result<LocalAttachment, Error> {
        let mut attachment = plan.attachment.clone();
        if !plan.networks.iter().any(ContainerNetwork::is_overlay) {
            return Ok(attachment);
        }
        let interfaces = self.network.local_attachment(&record.id).unwrap_or_default().interfaces;
        for network in plan.networks.iter().filter(|network| network.is_overlay()) {
            let endpoints = &mut attachment.endpoints;
            let Some(endpoint) = endpoints.iter_mut().find(|endpoint| endpoint.network == network.id) else {
                continue;
            };
            let address = match interfaces.iter().find(|interface| interface.network == network.id) {
                Some(interface) => interface.address,
                None => self.attach_to_overlay(record, network, endpoint.address).await?,
            };
            endpoint.address = Some(address);
        }
        Ok(attachment)
    }

    pub(crate) async fn attach_to_overlay(
        &self,
        record: &Record,
        network: &ContainerNetwork,
        address: Option<Ipv4Addr>,
    ) -> Result<Ipv4Addr, Error> {
        let names = dns_names(record, &network.name);
        let container = AttachedContainer { container: record.id.to_string(), names, address };
        let result = self.cluster_networks.attach_container(&network.id, container).await;
        result.map_err(|error| attach_error(&network.name, error))
    }

    /// Updates a running container's names on cluster networks.
    pub(crate) async fn update_cluster_names(&self, record: &Record) {
        let interfaces = self.network.local_attachment(&record.id).unwrap_or_default().interfaces;
        for network in self.connected_networks(record).iter().filter(|network| network.is_overlay()) {
            let Some(interface) = interfaces.iter().find(|interface| interface.network == network.id) else {
                continue;
            };
            if let Err(error) = self.attach_to_overlay(record, network, Some(interface.address)).await {
                let (container, network) = (record.id.as_str(), &network.name);
                tracing::warn!(container, network, %error, "failed to update the name of a container on a cluster network");
            }
        }
    }
}

/// Returns the endpoint that a container requests on a network.
fn local_endpoint(
    record: &Record,
    network: &ContainerNetwork,
    settings: &EndpointSettings,
) -> Result<LocalEndpoint, Error> {
    let subnets = network.user_subnets();
    let fitting = subnets.iter().find(|it| endpoints::requested_addresses(settings, Some(**it)).is_ok());
    let requested = endpoints::requested_addresses(settings, fitting.or(subnets.first()).copied())?;
    if network.is_overlay() {
        endpoints::check_overlay_mac(requested.mac, &network.name)?;
    }
    Ok(LocalEndpoint {
        network: network.local_network_id().to_owned(),
        address: requested.address,
        ipv6: endpoints::requested_ipv6(&record.host_config, settings, network.ipv6_subnet())?,
        mac: requested.mac.filter(|_| !network.is_overlay()),
        name: interface_name(settings)?,
        options: interface_options(settings)?,
    })
}

/// Returns the DNS names of a container on a network.
pub(crate) fn dns_names(record: &Record, network: &str) -> Vec<String> {
    let settings = record.networking.endpoints_config.get(network);
    // The names of a service resolve to its tasks, but are not aliases of their containers.
    let is_task = record.origin == Origin::Task;
    let names = settings.map(|it| if is_task { it.dns_names.as_slice() } else { it.aliases.as_slice() });
    endpoints::dns_names(&record.name, names.unwrap_or_default(), &record.id, &record.config.hostname)
}
