//! Connecting containers to networks, and their DNS names there.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::sync::{Arc, MutexGuard, PoisonError};

use async_trait::async_trait;
use container_config::check::{NetworkMode, check_can_connect, on_network};
use container_config::endpoint_options::{interface_name, interface_options};
use container_config::endpoints::{self, GatewayCandidate};
use container_config::spec::{self, DnsDefaults, DnsServers};
use container_json::{EndpointSettings, NetworkConnect, NetworkDisconnect};
use network::{GATEWAY_NETWORK, LocalAttachment, LocalEndpoint};

use crate::container_network::ContainerNetwork;
use crate::events::Action;
use crate::lifecycle::LifecycleState;
use crate::record::{Origin, Record};
use crate::table::ContainerEntry;
use crate::{ContainerId, Engine, Error, ErrorKind, NetworkLink};

/// The DNS names of a container on one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedEndpoint {
    /// The names, starting with the container's own.
    pub names: Vec<String>,
    pub address: Ipv4Addr,
    pub ipv6_address: Option<Ipv6Addr>,
}

/// The embedded DNS server for containers.
#[async_trait]
pub trait ContainerDns: Send + Sync + 'static {
    /// Starts the DNS server for a container, with the names of its current networks; repeated calls update them.
    /// `servers` are the upstream servers, or the daemon's or the host's if empty.
    async fn serve_container(&self, container: &str, servers: Vec<IpAddr>) -> Result<(), Error>;

    /// Returns the daemon's settings for containers that have none of their own.
    fn defaults(&self) -> DnsDefaults;

    /// Stops the DNS server for a container.
    fn stop_container(&self, container: &str);

    /// Replaces all names on a network.
    fn set_network_names(&self, network_id: &str, name: &str, members: Vec<NamedEndpoint>);

    /// Replaces the links of a container. They end with [`ContainerDns::stop_container`].
    fn set_links(&self, container: &str, links: Vec<NetworkLink>);
}

/// The networks of one run of a container.
pub(crate) struct NetworkPlan {
    /// The networks in the order of the container's interfaces.
    pub networks: Vec<ContainerNetwork>,
    /// The endpoints to create, without published ports.
    pub attachment: LocalAttachment,
    /// The host address for published ports without one.
    pub default_host_ip: Option<Ipv4Addr>,
}

impl Engine {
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

    /// Resolves the networks of a new container and stores them in its record. Fails if a network does not exist.
    pub(crate) async fn resolve_endpoints(&self, record: &mut Record) -> Result<(), Error> {
        if record.config.network_disabled {
            record.networking.endpoints_config.clear();
            return Ok(());
        }
        let requested = endpoints::requested_endpoints(&record.host_config, &record.networking)?;
        let mode = NetworkMode::parse(&record.host_config.network_mode)?;
        // The container-wide MAC address applies to the first interface.
        let first_network = endpoints::interface_order(&record.host_config.network_mode, &requested)
            .first()
            .map(|name| (*name).to_owned());
        let mut resolved = BTreeMap::new();
        for (name, settings) in requested {
            let network = self.find_network(&name).await?;
            let mut settings = endpoints::without_assigned_values(settings, &network.id);
            if first_network.as_ref() == Some(&name) && settings.mac_address.is_empty() {
                settings.mac_address.clone_from(&record.config.mac_address);
            }
            record.add_overlay(&network);
            resolved.insert(network.name, settings);
        }
        record.networking.endpoints_config = resolved;
        self.check_links(record)?;
        if mode.can_join_networks() { self.plan_networks(record).map(drop) } else { Ok(()) }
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
                network::DEFAULT_NETWORK => Some(self.network().settings().host_ip),
                _ => network.default_host_ip(),
            }),
            networks: networks.into_iter().map(|(network, _)| network).collect(),
        })
    }

    /// Returns `true` if a container with these servers of its own reaches no DNS server but the embedded one.
    pub async fn needs_embedded_dns(&self, own_servers: &[String]) -> bool {
        own_servers.is_empty() && self.host_files().await.has_only_loopback_dns()
    }

    /// Starts the embedded DNS server for a container that needs it, and publishes the container's own names.
    pub(crate) async fn start_dns(
        &self,
        record: &Record,
        networks: &[ContainerNetwork],
    ) -> Result<DnsServers, Error> {
        let is_embedded = networks.iter().any(ContainerNetwork::has_dns)
            || self.needs_embedded_dns(&record.host_config.dns).await;
        if is_embedded {
            self.set_dns_links(record, networks);
            let servers = record.host_config.dns.iter().filter_map(|server| server.parse().ok()).collect();
            self.dns().serve_container(&record.id, servers).await?;
        }
        self.update_dns(networks);
        Ok(if is_embedded { DnsServers::Embedded } else { DnsServers::Configured })
    }

    /// Updates the DNS names of networks from their current containers.
    pub(crate) fn update_dns(&self, networks: &[ContainerNetwork]) {
        if !networks.iter().any(ContainerNetwork::has_local_dns) {
            return;
        }
        // Locked before the endpoints are read, so that an older state never overwrites a newer one.
        let _guard = self.lock_name_updates();
        for network in networks.iter().filter(|network| network.has_local_dns()) {
            let interfaces = self.network().local_interfaces(&network.id);
            let members = interfaces.into_iter().filter_map(|(container, interface)| {
                let names = dns_names(&self.entry(&container).ok()?.record(), &network.name);
                let ipv6_address = interface.ipv6.map(|ipv6| ipv6.address.addr());
                Some(NamedEndpoint { names, address: interface.address, ipv6_address })
            });
            self.dns().set_network_names(&network.id, &network.name, members.collect());
        }
    }

    /// Locks updates of DNS names and of the entries of links in `/etc/hosts`.
    pub(crate) fn lock_name_updates(&self) -> MutexGuard<'_, ()> {
        self.inner.dns_update_lock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Updates the DNS names of all user-defined networks, and the links of all running containers.
    pub(crate) fn update_all_dns(&self) {
        let all = self.local_networks().all();
        let networks = all.iter().filter_map(|definition| {
            self.find_known_network(&definition.inspect.id, &EndpointSettings::default(), &[]).ok()
        });
        self.update_dns(&networks.collect::<Vec<_>>());
        for entry in self.network().local_attachments().keys().filter_map(|id| self.entry(id).ok()) {
            let record = entry.record().clone();
            self.set_dns_links(&record, &self.connected_networks(&record));
        }
    }

    /// Connects a container to a network.
    pub async fn connect(&self, network: &str, body: NetworkConnect) -> Result<(), Error> {
        let entry = self.entry(&body.container)?;
        let network = self.find_network(network).await?;
        let settings = body.endpoint_config.unwrap_or_default();
        self.run_to_completion(|engine| async move { engine.connect_inner(&entry, network, settings).await })
            .await
    }

    async fn connect_inner(
        &self,
        entry: &Arc<ContainerEntry>,
        network: ContainerNetwork,
        settings: EndpointSettings,
    ) -> Result<(), Error> {
        let _guard = entry.operation_lock.lock().await;
        let mut record = entry.record().clone();
        if record.config.network_disabled {
            let text = format!(
                "container {} has its network disabled and cannot be connected to network {}: create it without \
                 NetworkDisabled",
                record.name, network.name
            );
            return Err(Error::new(ErrorKind::Forbidden, text));
        }
        check_can_connect(&record.host_config.network_mode, &network.name)?;
        let name = network.name.clone();
        if record.networking.endpoints_config.contains_key(&name) {
            let text = format!("endpoint with name {} already exists in network {name}", record.name);
            return Err(Error::new(ErrorKind::Forbidden, text));
        }
        on_network(&NetworkMode::parse(&name)?, &settings)?;
        let settings = endpoints::without_assigned_values(settings, &network.id);
        record.networking.endpoints_config.insert(name, settings);
        if !network.has_dns() {
            self.check_links(&record)?;
        }
        record.add_overlay(&network);
        if let Err(error) = self.apply_networks(entry, record).await {
            self.detach_from_overlay(entry, &network).await;
            return Err(error);
        }
        if entry.lifecycle().state == LifecycleState::Running {
            let attributes = [("container", entry.id.to_string())];
            self.events().publish(network.event_subject(), Action::Connect, attributes);
        }
        Ok(())
    }

    /// Disconnects a container from a network.
    pub async fn disconnect(&self, network: &str, body: NetworkDisconnect) -> Result<(), Error> {
        let entry = self.entry(&body.container)?;
        let overlays = entry.record().overlays.clone();
        let found = self.find_known_network(network, &EndpointSettings::default(), &overlays);
        let network = found.map_err(|_| not_connected(&entry, network))?;
        self.run_to_completion(|engine| async move { engine.disconnect_inner(&entry, network).await }).await
    }

    async fn disconnect_inner(
        &self,
        entry: &Arc<ContainerEntry>,
        network: ContainerNetwork,
    ) -> Result<(), Error> {
        let _guard = entry.operation_lock.lock().await;
        let mut record = entry.record().clone();
        if record.networking.endpoints_config.remove(&network.name).is_none() {
            return Err(not_connected(entry, &network.name));
        }
        check_can_connect(&record.host_config.network_mode, &network.name)?;
        self.apply_networks(entry, record).await?;
        self.detach_from_overlay(entry, &network).await;
        self.update_dns(std::slice::from_ref(&network));
        if entry.lifecycle().state == LifecycleState::Running {
            let attributes = [("container", entry.id.to_string())];
            self.events().publish(network.event_subject(), Action::Disconnect, attributes);
        }
        Ok(())
    }

    /// Releases a container's address on a cluster network.
    async fn detach_from_overlay(&self, entry: &ContainerEntry, network: &ContainerNetwork) {
        if network.is_overlay() {
            self.cluster_networks().detach_container(&entry.id, Some(&network.id)).await;
        }
    }

    /// Applies a record's networks to a running container, and stores them. The caller must hold the container's
    /// operation lock.
    async fn apply_networks(&self, entry: &Arc<ContainerEntry>, record: Record) -> Result<(), Error> {
        entry.check_usable()?;
        if entry.lifecycle().state == LifecycleState::Running {
            if record.networking.endpoints_config.is_empty() {
                self.network().attach_local(&record.id, &LocalAttachment::default()).await?;
            } else {
                let plan = self.plan_networks(&record)?;
                self.attach_networks(&record, &plan).await?;
            }
        } else if !record.networking.endpoints_config.is_empty() {
            self.plan_networks(&record)?;
        }
        let (networking, overlays) = (record.networking.clone(), record.overlays.clone());
        let previous_networks = self.connected_networks(&entry.record().clone());
        self.update_record(entry, |record| {
            record.networking = networking;
            record.overlays = overlays;
        });
        if entry.lifecycle().state == LifecycleState::Running {
            let networks = self.connected_networks(&record);
            self.start_dns(&record, &networks).await?;
            let has_names = |networks: &[ContainerNetwork]| networks.iter().any(ContainerNetwork::has_dns);
            if has_names(&networks) && !has_names(&previous_networks) {
                self.use_embedded_dns(&record).await;
            }
            self.update_linked_hosts(&record).await;
        }
        Ok(())
    }

    /// Switches a running container to the embedded DNS server.
    async fn use_embedded_dns(&self, record: &Record) {
        const FILE: &str = "/etc/resolv.conf";
        let host = self.host_files().await;
        let text = spec::resolv_conf_with_embedded_dns(&record.host_config, &host);
        let write = move |root: &archive::Root| root.overwrite(Path::new(FILE), text.as_bytes());
        self.update_generated_file(&record.id, FILE, write).await;
    }

    /// Changes a generated file of a running container, unless the user has mounted a file of their own.
    pub(crate) async fn update_generated_file(
        &self,
        container: &ContainerId,
        path: &str,
        update: impl FnOnce(&archive::Root) -> Result<(), archive::Error> + Send + 'static,
    ) {
        let files = self.containers().spec(container).map(|spec| spec.files).unwrap_or_default();
        if !files.iter().any(|file| file.target == Path::new(path)) {
            return;
        }
        let update = move |root: &File| update(&archive::Root::from_directory(root)?);
        let result = match self.containers().with_rootfs(container, update).await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        if let Err(error) = result {
            tracing::warn!(
                container = container.as_str(),
                error,
                "failed to update {path}: new names resolve only after the next start"
            );
        }
    }
}

/// Returns the endpoint that a container requests on a network.
fn local_endpoint(
    record: &Record,
    network: &ContainerNetwork,
    settings: &EndpointSettings,
) -> Result<LocalEndpoint, Error> {
    let requested = endpoints::requested_addresses(settings, network.user_subnet())?;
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
    let aliases = settings.map(|settings| settings.aliases.as_slice()).unwrap_or_default();
    endpoints::dns_names(&record.name, aliases, &record.id, &record.config.hostname)
}

fn not_connected(entry: &ContainerEntry, network: &str) -> Error {
    Error::new(ErrorKind::Forbidden, format!("container {} is not connected to network {network}", entry.id))
}
