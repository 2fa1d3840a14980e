//! Connecting containers to networks, and their DNS names there.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use container_config::check::{NetworkMode, check_can_connect, on_network};
use container_config::endpoints;
use container_config::spec::{self, DnsDefaults, DnsServers};
use engine_json::container::{EndpointSettings, NetworkConnect, NetworkDisconnect};
use network::LocalAttachment;

use crate::events::Action;
use crate::lifecycle::LifecycleState;
use crate::network_service::ContainerNetwork;
use crate::record::Record;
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

impl Engine {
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
            let network = self.network_service().find_network(&name).await?;
            let mut settings = endpoints::without_assigned_values(settings, &network.id);
            if first_network.as_ref() == Some(&name) && settings.mac_address.is_empty() {
                settings.mac_address.clone_from(&record.config.mac_address);
            }
            record.add_overlay(&network);
            resolved.insert(network.name, settings);
        }
        record.networking.endpoints_config = resolved;
        self.check_links(record)?;
        if mode.can_join_networks() { self.network_service().plan_networks(record).map(drop) } else { Ok(()) }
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
            self.network_service().set_dns_links(record, networks);
            let servers = record.host_config.dns.iter().filter_map(|server| server.parse().ok()).collect();
            self.dns().serve_container(&record.id, servers).await?;
        }
        self.network_service().update_dns(networks);
        Ok(if is_embedded { DnsServers::Embedded } else { DnsServers::Configured })
    }

    /// Connects a container to a network.
    pub async fn connect(&self, network: &str, body: NetworkConnect) -> Result<(), Error> {
        let entry = self.entry(&body.container)?;
        let network = self.network_service().find_network(network).await?;
        let settings = body.endpoint_config.unwrap_or_default();
        self.run_to_completion(|engine| async move { engine.connect_inner(&entry, network, settings).await })
            .await
    }

    pub(crate) async fn connect_inner(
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
        // A container that does not run has no endpoint, and takes the new settings.
        let is_running = entry.lifecycle().state == LifecycleState::Running;
        if is_running && record.networking.endpoints_config.contains_key(&name) {
            let mut text = format!("endpoint with name {} already exists in network {name}", record.name);
            if network.is_overlay() {
                text = format!("{text}: {} is already attached to network {name}", record.name);
            }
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
            self.network_service().detach_from_overlay(entry, &network).await;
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
        let found =
            self.network_service().find_known_network(network, &EndpointSettings::default(), &overlays);
        let network = match found {
            Ok(network) => network,
            Err(_) if overlays.iter().any(|overlay| overlay.id.starts_with(network)) => {
                self.network_service().find_network(network).await?
            }
            Err(_) => return Err(not_connected(&entry, network)),
        };
        self.run_to_completion(|engine| async move { engine.disconnect_inner(&entry, network).await }).await
    }

    pub(crate) async fn disconnect_inner(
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
        self.network_service().detach_from_overlay(entry, &network).await;
        self.network_service().update_dns(std::slice::from_ref(&network));
        if entry.lifecycle().state == LifecycleState::Running {
            let attributes = [("container", entry.id.to_string())];
            self.events().publish(network.event_subject(), Action::Disconnect, attributes);
        }
        Ok(())
    }

    /// Applies a record's networks to a running container, and stores them. The caller must hold the container's
    /// operation lock.
    async fn apply_networks(&self, entry: &Arc<ContainerEntry>, record: Record) -> Result<(), Error> {
        entry.check_usable()?;
        if entry.lifecycle().state == LifecycleState::Running {
            if record.networking.endpoints_config.is_empty() {
                self.network().attach_local(&record.id, &LocalAttachment::default()).await?;
            } else {
                let plan = self.network_service().plan_networks(&record)?;
                self.attach_networks(&record, &plan).await?;
            }
        } else if !record.networking.endpoints_config.is_empty() {
            self.network_service().plan_networks(&record)?;
        }
        let (networking, overlays) = (record.networking.clone(), record.overlays.clone());
        let previous_networks = self.network_service().connected_networks(&entry.record().clone());
        self.records().update(entry, |record| {
            record.networking = networking;
            record.overlays = overlays;
        });
        if entry.lifecycle().state == LifecycleState::Running {
            let networks = self.network_service().connected_networks(&record);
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
        let write = move |root: &archive::Root, path: &Path| root.overwrite(path, text.as_bytes());
        self.update_generated_file(&record.id, FILE, write).await;
    }

    /// Changes a generated file of a running container, unless the user has mounted a file of their own.
    pub(crate) async fn update_generated_file(
        &self,
        container: &ContainerId,
        path: &str,
        update: impl FnOnce(&archive::Root, &Path) -> Result<(), archive::Error> + Send + 'static,
    ) {
        let update = move |root: &File, source: &Path| update(&archive::Root::from_directory(root)?, source);
        if let Some(Err(error)) = self.containers().with_inline_file(container, Path::new(path), update).await
        {
            tracing::warn!(
                container = container.as_str(),
                %error,
                "failed to update {path}: new names resolve only after the next start"
            );
        }
    }
}

fn not_connected(entry: &ContainerEntry, network: &str) -> Error {
    Error::new(ErrorKind::Forbidden, format!("container {} is not connected to network {network}", entry.id))
}
