//! Describing containers in the format of the Engine API: `docker inspect` and `docker ps`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use container_config::links::Link;
use container_config::mounts::{Mount, MountSource};
use container_config::{defaults, endpoints, ports, spec};
use engine_json::container::{
    EndpointSettings, Inspect, MountPoint, NetworkSettings, Summary, SummaryHostConfig, SummaryNetworks,
};
use engine_json::{GraphDriver, Time};
use network::{AttachmentStatus, HostPort, LocalAttachmentStatus};

use crate::file_paths::ContainerFilePaths;
use crate::network_service::dns_names;
use crate::record::{Origin, Record};
use crate::table::ContainerEntry;
use crate::{Engine, Error, state};

/// The IDs of the predefined networks. Short IDs in lists show the digits in which they differ.
pub const NETWORK_IDS: &[(&str, &str)] = &[
    ("bridge", "b21d9e0000010000000000000000000000000000000000000000000000000000"),
    ("host", "b21d9e0000020000000000000000000000000000000000000000000000000000"),
    ("none", "b21d9e0000030000000000000000000000000000000000000000000000000000"),
];

/// Whether disk usage is computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskUsageQuery {
    /// Computed, which requires walking the file system.
    Compute,
    /// Not computed.
    Skip,
}

/// Disk usage in bytes.
struct ContainerSize {
    /// The size of the writable layer.
    writable_layer: i64,
    /// The total size of the image and the writable layer.
    total: i64,
}

/// The network status of a container.
struct NetworkStatus {
    attached: Option<AttachmentStatus>,
    local: LocalAttachmentStatus,
}

impl NetworkStatus {
    /// Returns the published ports. Ports of tasks are published by their service.
    fn host_ports(&self) -> &[HostPort] {
        match &self.attached {
            Some(attached) if !attached.host_ports.is_empty() => &attached.host_ports,
            Some(_) | None => &self.local.host_ports,
        }
    }
}

impl Engine {
    /// Returns all containers, newest first.
    pub async fn list(&self, sizes: DiskUsageQuery) -> Vec<Summary> {
        let mut attachments = self.network().attached();
        let mut local_attachments = self.network().local_attachments();
        let mut entries = self.table().all();
        // The exact time is needed: scripts create several containers per second, and the summary has only whole
        // seconds.
        entries.sort_by_cached_key(|entry| Reverse(entry.record().created));
        let mut list = Vec::with_capacity(entries.len());
        let mut manifests = BTreeMap::new();
        for entry in entries {
            let size = self.measure_size(&entry, sizes).await;
            let network_status = NetworkStatus {
                attached: attachments.remove(entry.id.as_str()),
                local: local_attachments.remove(entry.id.as_str()).unwrap_or_default(),
            };
            let summary = self.summary(&entry, &network_status, size);
            let manifest =
                manifests.entry(summary.image_id.clone()).or_insert_with_key(|id| self.image_manifest(id));
            list.push(Summary { image_manifest_descriptor: manifest.clone(), ..summary });
        }
        list
    }

    fn summary(
        &self,
        entry: &ContainerEntry,
        network_status: &NetworkStatus,
        size: Option<ContainerSize>,
    ) -> Summary {
        let state = self.state(entry);
        let record = entry.record().clone();
        let host_ports = network_status.host_ports();
        let is_alive = state.running && !state.restarting;
        Summary {
            names: vec![format!("/{}", record.name)],
            image: self.image_reference(&record),
            image_id: record.image_id.clone(),
            image_manifest_descriptor: None,
            command: spec::command_line(&record.config),
            created: record.created.nanoseconds().div_euclid(1_000_000_000),
            ports: if is_alive { ports::port_list(&record.config, host_ports) } else { Vec::new() },
            size_rw: size.as_ref().map_or(0, |size| size.writable_layer),
            size_root_fs: size.map_or(0, |size| size.total),
            labels: record.config.labels.clone(),
            status: state::status_text(&state, Time::now()),
            state: state.status,
            health: Some(state.health.into()),
            host_config: SummaryHostConfig {
                network_mode: record.host_config.network_mode.clone(),
                annotations: record.host_config.annotations.clone(),
            },
            network_settings: SummaryNetworks { networks: self.endpoints(&record, network_status) },
            mounts: record.mounts.iter().filter_map(|mount| self.mount_point(&record, mount)).collect(),
            id: record.id.to_string(),
        }
    }

    /// Returns the complete description of a container.
    pub async fn inspect(&self, name: &str, sizes: DiskUsageQuery) -> Result<Inspect, Error> {
        let entry = self.entry(name)?;
        let size = self.measure_size(&entry, sizes).await;
        let state = self.state(&entry);
        let mut record = entry.record().clone();
        let links = record.host_config.links.iter().filter_map(|text| text.parse::<Link>().ok());
        record.host_config.links = links.map(|link| link.format(&record.name)).collect();
        let network_status = NetworkStatus {
            attached: self.network().attachment(&entry.id),
            local: self.network().local_attachment(&entry.id).unwrap_or_default(),
        };
        let mut args = spec::args(&record.config).into_iter();
        let ContainerFilePaths { log, hostname, hosts, resolv_conf } = self.file_paths(&entry.id);
        Ok(Inspect {
            log_path: log,
            hostname_path: hostname,
            hosts_path: hosts,
            resolv_conf_path: resolv_conf,
            created: record.created,
            path: args.next().unwrap_or_default(),
            args: args.collect(),
            image: record.image_id.clone(),
            image_manifest_descriptor: self.image_manifest(&record.image_id),
            name: format!("/{}", record.name),
            restart_count: record.restart_count,
            driver: "overlay2".to_owned(),
            platform: "linux".to_owned(),
            app_armor_profile: self
                .containers()
                .spec(&entry.id)
                .ok()
                .and_then(|spec| spec.apparmor)
                .unwrap_or_default(),
            exec_ids: self.running_execs(&entry.id),
            graph_driver: self.graph_driver(&record),
            size_rw: size.as_ref().map(|size| size.writable_layer),
            size_root_fs: size.map(|size| size.total),
            mounts: record.mounts.iter().filter_map(|mount| self.mount_point(&record, mount)).collect(),
            network_settings: self.network_settings(&record, &network_status, state.running),
            host_config: defaults::paths(record.host_config),
            config: record.config,
            state,
            id: record.id.to_string(),
            ..Inspect::default()
        })
    }

    async fn measure_size(&self, entry: &ContainerEntry, sizes: DiskUsageQuery) -> Option<ContainerSize> {
        if sizes == DiskUsageQuery::Skip {
            return None;
        }
        let writable_bytes = self.containers().writable_bytes(&entry.id).await.unwrap_or_default();
        let image_bytes = self.images().find(&entry.record().image_id).map_or(0, |image| image.size_bytes);
        let to_i64 = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
        Some(ContainerSize {
            writable_layer: to_i64(writable_bytes),
            total: to_i64(writable_bytes.saturating_add(image_bytes)),
        })
    }

    /// Returns the image reference given by the user, or the image ID if the reference now belongs to another image.
    fn image_reference(&self, record: &Record) -> String {
        match self.images().find(&record.image) {
            Some(image) if image.id.to_string() == record.image_id => record.image.clone(),
            Some(_) => record.image_id.clone(),
            None => record.image.clone(),
        }
    }

    fn graph_driver(&self, record: &Record) -> GraphDriver {
        let layers = self.containers().spec(&record.id).map(|spec| spec.layers).unwrap_or_default();
        GraphDriver::overlay(&layers)
    }

    /// Converts a mount. As in Docker, tmpfs mounts in the short syntax are omitted.
    fn mount_point(&self, record: &Record, mount: &Mount) -> Option<MountPoint> {
        let base = MountPoint {
            destination: mount.target.clone(),
            mode: mount.mode.clone(),
            rw: !mount.read_only,
            ..MountPoint::default()
        };
        Some(match &mount.source {
            MountSource::Bind { path, propagation, .. } => MountPoint {
                kind: "bind".to_owned(),
                source: path.clone(),
                propagation: if propagation.is_empty() { "rprivate".to_owned() } else { propagation.clone() },
                ..base
            },
            MountSource::Volume { name, .. } => MountPoint {
                kind: "volume".to_owned(),
                name: name.clone(),
                source: self
                    .volumes()
                    .mount_point(name)
                    .map(|path| path.display().to_string())
                    .unwrap_or_default(),
                driver: volume::DRIVER.to_owned(),
                ..base
            },
            MountSource::Image { name, .. } => {
                MountPoint { kind: "image".to_owned(), source: name.clone(), ..base }
            }
            MountSource::Tmpfs { .. } if record.host_config.tmpfs.contains_key(&mount.target) => return None,
            MountSource::Tmpfs { .. } => MountPoint { kind: "tmpfs".to_owned(), ..base },
        })
    }

    fn network_settings(
        &self,
        record: &Record,
        network_status: &NetworkStatus,
        is_alive: bool,
    ) -> NetworkSettings {
        let networks = self.endpoints(record, network_status);
        let bridge = networks.get("bridge").cloned().unwrap_or_default();
        let namespace =
            network_status.attached.as_ref().map(|attached| attached.namespace.display().to_string());
        NetworkSettings {
            sandbox_id: if namespace.is_some() { record.id.to_string() } else { String::new() },
            sandbox_key: namespace.unwrap_or_default(),
            ports: match is_alive {
                true => ports::port_map(&record.config, network_status.host_ports()),
                false => BTreeMap::new(),
            },
            endpoint_id: bridge.endpoint_id,
            gateway: bridge.gateway,
            ip_address: bridge.ip_address,
            ip_prefix_len: bridge.ip_prefix_len,
            ipv6_gateway: bridge.ipv6_gateway,
            global_ipv6_address: bridge.global_ipv6_address,
            global_ipv6_prefix_len: bridge.global_ipv6_prefix_len,
            mac_address: bridge.mac_address,
            networks,
            ..NetworkSettings::default()
        }
    }

    fn endpoints(
        &self,
        record: &Record,
        network_status: &NetworkStatus,
    ) -> BTreeMap<String, EndpointSettings> {
        let mut endpoint_settings = record.networking.endpoints_config.clone();
        if record.origin == Origin::Task {
            return endpoint_settings;
        }
        if self.cluster_networks().is_outside_cluster() {
            // The record keeps these overlays, so that the container is attached again after a join.
            let interfaces = &network_status.local.interfaces;
            for overlay in &record.overlays {
                if interfaces.iter().any(|interface| interface.network == overlay.id) {
                    endpoint_settings.remove(&overlay.name);
                }
            }
        }
        for (name, settings) in &mut endpoint_settings {
            let Ok(network) = self.network_service().find_known_network(name, settings, &record.overlays)
            else {
                continue;
            };
            settings.network_id.clone_from(&network.id);
            let mut interfaces = network_status.local.interfaces.iter();
            let Some(interface) =
                interfaces.find(|interface| interface.network == network.local_network_id())
            else {
                continue;
            };
            settings.endpoint_id = endpoints::endpoint_id(&record.id, &network.id);
            let egress_network = network_status.local.default_route_network.as_deref();
            let is_internal = egress_network != Some(interface.network.as_str()) && network.is_internal();
            let has_gateway = !is_internal && !network.is_overlay();
            settings.gateway = if has_gateway { interface.gateway.to_string() } else { String::new() };
            settings.ip_address = interface.address.to_string();
            settings.ip_prefix_len = interface.prefix;
            if let Some(ipv6) = interface.ipv6 {
                settings.ipv6_gateway = ipv6.gateway.map(|gateway| gateway.to_string()).unwrap_or_default();
                settings.global_ipv6_address = ipv6.address.addr().to_string();
                settings.global_ipv6_prefix_len = ipv6.address.prefix_len();
            }
            settings.mac_address = interface.mac.map(|byte| format!("{byte:02x}")).join(":");
            if network.has_dns() {
                settings.dns_names = dns_names(record, name);
            }
        }
        endpoint_settings
    }

    /// Returns the name of a container without a leading slash, or `None` if it does not exist.
    pub fn name_of(&self, id: &str) -> Option<String> {
        self.entry(id).ok().map(|entry| entry.name())
    }
}
