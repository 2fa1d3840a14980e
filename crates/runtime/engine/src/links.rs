//! Links between containers: DNS names on user-defined networks, and entries of `/etc/hosts` on the default bridge.

use std::path::Path;
use std::time::Duration;

use container_config::links::{self, Link, LinkedContainer};
use container_config::restart::Policy;
use container_config::spec::ExtraHost;
use engine_json::container::Config;
use network::DEFAULT_NETWORK;

use crate::lifecycle::LifecycleState;
use crate::record::Record;
use crate::{ContainerId, Engine, Error};

/// The time for which a start waits for a linked container that restarts too, as after a reboot.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);

/// A DNS name that only the linking container resolves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkLink {
    pub network_id: String,
    pub alias: String,
    /// The name on the network for which the alias stands.
    pub target: String,
}

impl Record {
    /// Returns the links on the network with this name.
    pub(crate) fn links_on(&self, network: &str) -> Vec<Link> {
        let endpoint = self.networking.endpoints_config.get(network);
        endpoint.map(|endpoint| links::on_network(&self.host_config, network, endpoint)).unwrap_or_default()
    }
}

impl Engine {
    /// Checks that the targets of links on the default bridge exist. On other networks they may be created later.
    pub(crate) fn check_links(&self, record: &Record) -> Result<(), Error> {
        for Link { target, alias: _ } in record.links_on(DEFAULT_NETWORK) {
            self.entry(&target)
                .map_err(|error| error.context(format!("could not get container for {target}")))?;
        }
        Ok(())
    }

    /// Returns the warning for links that cannot be used.
    pub(crate) fn link_warning(&self, record: &Record) -> Option<String> {
        let is_blocked = !self.network().settings().icc && !record.links_on(DEFAULT_NETWORK).is_empty();
        let text = "Links open no ports between containers on the default bridge while \"icc\" is false: use a \
                    user-defined network";
        is_blocked.then(|| text.to_owned())
    }

    /// Returns the configuration of a container with the variables of its links on the default bridge, and their
    /// entries for `/etc/hosts`. The targets must be running.
    pub(crate) async fn apply_bridge_links(
        &self,
        record: &Record,
    ) -> Result<(Config, Vec<ExtraHost>), Error> {
        self.check_links(record)?;
        let (mut env, mut hosts) = (Vec::new(), Vec::new());
        for link in record.links_on(DEFAULT_NETWORK) {
            self.wait_for_restart(&link.target).await;
            let linked = self.linked_container(&link).ok_or_else(|| {
                let Link { target, alias } = &link;
                Error::conflict(format!(
                    "Cannot link to a non running container: /{target} AS /{}/{alias}: start it on the default bridge \
                     first",
                    record.name
                ))
            })?;
            env.extend(linked.environment(&record.name));
            let entry = |address| ExtraHost { name: linked.host_names(), address: Some(address) };
            hosts.extend(linked.addresses.iter().copied().map(entry));
        }
        // The container's own variables come last, and so take precedence.
        env.extend(record.config.env.iter().cloned());
        Ok((Config { env, ..record.config.clone() }, hosts))
    }

    async fn wait_for_restart(&self, container: &str) {
        let Ok(entry) = self.entry(container) else { return };
        let record = entry.record().clone();
        if record.restart_policy() != Policy::No && !record.is_stopped_by_user {
            let mut lifecycle = entry.lifecycle.subscribe();
            let is_running = lifecycle.wait_for(|lifecycle| lifecycle.state == LifecycleState::Running);
            let _ = tokio::time::timeout(RESTART_TIMEOUT, is_running).await;
        }
    }

    /// Returns the target of a link; `None` unless it has an address on the default bridge.
    fn linked_container(&self, link: &Link) -> Option<LinkedContainer> {
        let Record { id, name, config, .. } = self.entry(&link.target).ok()?.record().clone();
        let interfaces = self.network().local_attachment(&id)?.interfaces;
        let interface = interfaces.iter().find(|interface| interface.network == DEFAULT_NETWORK)?;
        let addresses = interface.addresses().collect();
        Some(LinkedContainer { alias: link.alias.clone(), name, addresses, config })
    }

    /// Updates `/etc/hosts` of running containers for the links on the default bridge from and to a container, whose
    /// address is new.
    pub(crate) async fn update_linked_hosts(&self, changed: &Record) {
        if !changed.networking.endpoints_config.contains_key(DEFAULT_NETWORK) {
            return;
        }
        let entries = self.table().all();
        for entry in entries.iter().filter(|entry| entry.lifecycle().state == LifecycleState::Running) {
            let links = entry.record().links_on(DEFAULT_NETWORK);
            let is_affected = |link: &Link| self.id(&link.target).is_ok_and(|id| id == changed.id);
            if (entry.id == changed.id && !links.is_empty()) || links.iter().any(is_affected) {
                self.update_hosts(&entry.id, links).await;
            }
        }
    }

    async fn update_hosts(&self, container: &ContainerId, links: Vec<Link>) {
        const FILE: &str = "/etc/hosts";
        const FILE_BYTES_MAX: u64 = 1 << 20;
        let engine = self.clone();
        let update = move |root: &archive::Root, path: &Path| {
            // Locked before the addresses are read, so that an older state never overwrites a newer one.
            let _guard = engine.network_service().lock_name_updates();
            let present = root.read_text(path, FILE_BYTES_MAX)?;
            let linked = links.iter().filter_map(|link| engine.linked_container(link));
            let hosts = linked.fold(present.clone(), |hosts, linked| linked.update_hosts(&hosts));
            // The file is empty for a moment, so it is not written only to change the order of its lines.
            let is_unchanged =
                hosts.len() == present.len() && hosts.lines().all(|line| present.contains(line));
            if is_unchanged { Ok(()) } else { root.overwrite(path, hosts.as_bytes()) }
        };
        self.update_generated_file(container, FILE, update).await;
    }
}
