//! Flags of `service update` that edit lists: items are removed before others are added.

use std::collections::{BTreeMap, BTreeSet};

use crate::env_file::Environment;
use crate::text::{self, pair};
use crate::{Result, refuse};
use clap::Args;
use engine_json::{
    ConfigReference, ContainerSpec, GenericResource, Mount, NetworkAttachmentConfig, Placement, PortConfig,
    Preference, SecretReference, ServiceSpec, SpreadOver, Ulimit,
};

use super::pairs::edit_keyed_list;
use super::port::{self, Ports};
use super::{capability, host, pairs, routes, secret};

/// Flags that edit lists.
#[derive(Debug, Args)]
pub struct ListFlags {
    /// Add a capability
    #[arg(long, value_name = "CAPABILITY")]
    cap_add: Vec<String>,
    /// Drop a capability
    #[arg(long, value_name = "CAPABILITY")]
    cap_drop: Vec<String>,
    /// Add a config as a file
    #[arg(long, value_name = "CONFIG", value_parser = secret::config)]
    config_add: Vec<ConfigReference>,
    /// Remove a config, by name or id
    #[arg(long, value_name = "CONFIG")]
    config_rm: Vec<String>,
    /// Add a constraint
    #[arg(long, value_name = "CONSTRAINT")]
    constraint_add: Vec<String>,
    /// Remove a constraint
    #[arg(long, value_name = "CONSTRAINT")]
    constraint_rm: Vec<String>,
    /// Add or replace a label of the containers
    #[arg(long, value_name = "KEY=VALUE")]
    container_label_add: Vec<String>,
    /// Remove a label of the containers
    #[arg(long, value_name = "KEY")]
    container_label_rm: Vec<String>,
    /// Add or update a host device, `DEVICE[:INSIDE][:rwm]`, or a CDI device, `VENDOR/CLASS=NAME`
    #[arg(long, value_name = "DEVICE", value_parser = host::device)]
    device_add: Vec<String>,
    /// Remove a host device
    #[arg(long, value_name = "DEVICE")]
    device_rm: Vec<String>,
    /// Add a custom DNS server
    #[arg(long, value_name = "ADDRESS", value_parser = text::address)]
    dns_add: Vec<String>,
    /// Remove a custom DNS server
    #[arg(long, value_name = "ADDRESS")]
    dns_rm: Vec<String>,
    /// Add a DNS option
    #[arg(long, value_name = "OPTION")]
    dns_option_add: Vec<String>,
    /// Remove a DNS option
    #[arg(long, value_name = "OPTION")]
    dns_option_rm: Vec<String>,
    /// Add a DNS search domain
    #[arg(long, value_name = "DOMAIN", value_parser = text::domain)]
    dns_search_add: Vec<String>,
    /// Remove a DNS search domain
    #[arg(long, value_name = "DOMAIN")]
    dns_search_rm: Vec<String>,
    /// Add or replace an environment variable
    #[arg(long, value_name = "KEY=VALUE", value_parser = text::variable)]
    env_add: Vec<String>,
    /// Remove an environment variable
    #[arg(long, value_name = "KEY")]
    env_rm: Vec<String>,
    /// Add or update a generic resource
    #[arg(long, value_name = "KIND=COUNT", value_parser = pairs::generic_resource)]
    generic_resource_add: Vec<GenericResource>,
    /// Remove a generic resource
    #[arg(long, value_name = "KIND")]
    generic_resource_rm: Vec<String>,
    /// Add a supplementary user group
    #[arg(long, value_name = "GROUP")]
    group_add: Vec<String>,
    /// Remove a supplementary user group
    #[arg(long, value_name = "GROUP")]
    group_rm: Vec<String>,
    /// Add a custom host-to-IP mapping
    #[arg(long, value_name = "HOST:ADDRESS", value_parser = pairs::host)]
    host_add: Vec<String>,
    /// Remove a custom host-to-IP mapping
    #[arg(long, value_name = "HOST[:ADDRESS]")]
    host_rm: Vec<String>,
    /// Add or replace a label of the service
    #[arg(long, value_name = "KEY=VALUE")]
    label_add: Vec<String>,
    /// Remove a label of the service
    #[arg(long, value_name = "KEY")]
    label_rm: Vec<String>,
    /// Add or update a mount
    #[arg(long, value_name = "MOUNT", value_parser = crate::mount::parse)]
    pub(super) mount_add: Vec<Mount>,
    /// Remove a mount by its target path
    #[arg(long, value_name = "TARGET")]
    mount_rm: Vec<String>,
    /// Add a network
    #[arg(long, value_name = "NETWORK", value_parser = pairs::network)]
    pub(crate) network_add: Vec<NetworkAttachmentConfig>,
    /// Remove a network
    #[arg(long, value_name = "NETWORK")]
    pub(crate) network_rm: Vec<String>,
    /// Add a placement preference
    #[arg(long, value_name = "PREFERENCE", value_parser = pairs::spread)]
    placement_pref_add: Vec<String>,
    /// Remove a placement preference
    #[arg(long, value_name = "PREFERENCE", value_parser = pairs::spread)]
    placement_pref_rm: Vec<String>,
    /// Publish a port
    #[arg(long, value_name = "PORT", value_parser = Ports::parse)]
    publish_add: Vec<Ports>,
    /// Remove a published port by its target port
    #[arg(long, value_name = "TARGET", value_parser = Ports::parse)]
    publish_rm: Vec<Ports>,
    /// Add a route
    #[arg(long, value_name = "URL")]
    route_add: Vec<String>,
    /// The port of the containers that gets the requests of the routes
    #[arg(long, value_name = "PORT")]
    route_port: Option<std::num::NonZeroU16>,
    /// Remove a route
    #[arg(long, value_name = "URL")]
    route_rm: Vec<String>,
    /// Add a secret as a file
    #[arg(long, value_name = "SECRET", value_parser = secret::secret)]
    secret_add: Vec<SecretReference>,
    /// Remove a secret, by name or id
    #[arg(long, value_name = "SECRET")]
    secret_rm: Vec<String>,
    /// Add or update a sysctl option
    #[arg(long, value_name = "KEY=VALUE")]
    sysctl_add: Vec<String>,
    /// Remove a sysctl option
    #[arg(long, value_name = "KEY")]
    sysctl_rm: Vec<String>,
    /// Add or update a ulimit option
    #[arg(long, value_name = "LIMIT", value_parser = crate::ulimit)]
    ulimit_add: Vec<Ulimit>,
    /// Remove a ulimit option
    #[arg(long, value_name = "NAME")]
    ulimit_rm: Vec<String>,
}

impl ListFlags {
    /// Applies the edits to a spec, except those of networks, which specs refer to by id.
    pub(crate) fn apply(&self, spec: &mut ServiceSpec, environment: Environment<'_>) -> Result<()> {
        self.check(spec)?;
        edit_map(&mut spec.labels, &self.label_rm, &self.label_add);
        self.port_labels(spec);
        routes::set_port(&mut spec.labels, self.route_port);
        routes::edit(&mut spec.labels, &self.route_rm, &self.route_add)?;
        edit_optional(&mut spec.endpoint_spec, |endpoint| self.ports(&mut endpoint.ports));
        if let Some(endpoint) = &mut spec.endpoint_spec {
            engine_json::move_host_ips_to_labels(&mut endpoint.ports, &mut spec.labels);
        }
        let task = &mut spec.task_template;
        edit_optional(&mut task.placement, |placement| self.placement(placement));
        edit_optional(&mut task.resources, |resources| {
            edit_optional(&mut resources.reservations, |reservations| {
                let kinds = &mut reservations.generic_resources;
                edit_keyed_list(kinds, &self.generic_resource_rm, &self.generic_resource_add, pairs::kind_of);
            });
        });
        edit_optional(&mut task.container_spec, |container| self.container(container, environment));
        Ok(())
    }

    fn check(&self, spec: &ServiceSpec) -> Result<()> {
        port::check_total(&self.publish_add)?;
        port::check_total(&self.publish_rm)?;
        for (at, mount) in self.mount_add.iter().enumerate() {
            if self.mount_add[..at].iter().any(|other| other.target == mount.target) {
                return refuse(format!("duplicate mount target: {}", mount.target));
            }
        }
        let resources =
            spec.task_template.resources.iter().filter_map(|resources| resources.reservations.as_ref());
        let existing_kinds: Vec<&str> =
            resources.flat_map(|reservations| &reservations.generic_resources).map(pairs::kind_of).collect();
        match self.generic_resource_rm.iter().find(|kind| !existing_kinds.contains(&kind.as_str())) {
            Some(kind) => refuse(format!("could not find generic-resource `{kind}` to remove it")),
            None => Ok(()),
        }
    }

    fn placement(&self, placement: &mut Placement) {
        edit_list(&mut placement.constraints, &self.constraint_rm, &self.constraint_add);
        let over =
            |label: &String| Preference { spread: Some(SpreadOver { spread_descriptor: label.clone() }) };
        placement
            .preferences
            .retain(|preference| !self.placement_pref_rm.iter().any(|label| *preference == over(label)));
        placement.preferences.extend(self.placement_pref_add.iter().map(over));
    }

    fn container(&self, container: &mut ContainerSpec, environment: Environment<'_>) {
        edit_map(&mut container.labels, &self.container_label_rm, &self.container_label_add);
        host::devices(&mut container.labels, &self.device_rm, &self.device_add);
        edit_map(&mut container.sysctls, &self.sysctl_rm, &self.sysctl_add);
        let env_add: Vec<String> =
            self.env_add.iter().map(|variable| pairs::complete_variable(variable, environment)).collect();
        edit_keyed_list(&mut container.env, &self.env_rm, &env_add, |variable| pairs::name_of(variable));
        if !self.mount_rm.is_empty() || !self.mount_add.is_empty() {
            edit_keyed_list(&mut container.mounts, &self.mount_rm, &self.mount_add, |mount| &mount.target);
            container.mounts.sort_by(|a, b| a.source.cmp(&b.source));
        }
        container.secrets.retain(|secret| {
            !self.secret_rm.contains(&secret.secret_name) && !self.secret_rm.contains(&secret.secret_id)
        });
        container.secrets.extend(self.secret_add.iter().cloned());
        container.configs.retain(|config| {
            !self.config_rm.contains(&config.config_name) && !self.config_rm.contains(&config.config_id)
        });
        container.configs.extend(self.config_add.iter().cloned());
        if !self.ulimit_rm.is_empty() || !self.ulimit_add.is_empty() {
            edit_keyed_list(&mut container.ulimits, &self.ulimit_rm, &self.ulimit_add, |limit| &limit.name);
            container.ulimits.sort_by(|a, b| a.name.cmp(&b.name));
        }
        edit_list(&mut container.groups, &self.group_rm, &self.group_add);
        self.hosts(&mut container.hosts);
        edit_optional(&mut container.dns_config, |dns| {
            edit_list(&mut dns.nameservers, &self.dns_rm, &self.dns_add);
            edit_list(&mut dns.search, &self.dns_search_rm, &self.dns_search_add);
            edit_list(&mut dns.options, &self.dns_option_rm, &self.dns_option_add);
        });
        capability::change(container, &self.cap_add, &self.cap_drop);
    }

    fn hosts(&self, hosts: &mut Vec<String>) {
        for removed in &self.host_rm {
            let (name, address) = removed.split_once([':', '=']).unwrap_or((removed, ""));
            hosts.retain(|line| {
                let mut words = line.split_whitespace();
                let has_address = words.next().is_some_and(|word| address.is_empty() || word == address);
                !(has_address && words.any(|word| word == name))
            });
        }
        for line in &self.host_add {
            if !hosts.contains(line) {
                hosts.push(line.clone());
            }
        }
    }

    /// Updates the labels with the proxy options of ports. They belong to a target port, which may be published several
    /// times, so that they are removed with its last published port.
    fn port_labels(&self, spec: &mut ServiceSpec) {
        let ports = spec.endpoint_spec.iter().flat_map(|endpoint| &endpoint.ports);
        let is_removed = self.removed_ports();
        let retained_targets: BTreeSet<u32> =
            ports.filter(|port| !is_removed(port)).map(|port| port.target_port).collect();
        for removed in self.publish_rm.iter().flat_map(Ports::configs) {
            if !retained_targets.contains(&removed.target_port) {
                for name in port::label_names(removed.target_port) {
                    spec.labels.remove(&name);
                }
            }
        }
        spec.labels.extend(self.publish_add.iter().flat_map(Ports::labels));
    }

    /// Returns a function that tells whether `--publish-rm` names a port.
    fn removed_ports(&self) -> impl Fn(&PortConfig) -> bool {
        let ports = self.publish_rm.iter().flat_map(Ports::configs);
        let removed: BTreeSet<_> =
            ports.map(|port| (port.target_port, port.protocol, port.published_port)).collect();
        move |port| {
            let has = |published| removed.contains(&(port.target_port, port.protocol.clone(), published));
            has(0) || has(port.published_port)
        }
    }

    fn ports(&self, ports: &mut Vec<PortConfig>) {
        if self.publish_add.is_empty() && self.publish_rm.is_empty() {
            return;
        }
        let is_removed = self.removed_ports();
        // A port that is added again with addresses loses its former ones.
        let mapping = |port: &PortConfig| (port.target_port, port.published_port, port.protocol.clone());
        let added = self.publish_add.iter().flat_map(Ports::configs);
        let replaced: BTreeSet<_> =
            added.filter(|port| !port.host_ips.is_empty()).map(|port| mapping(&port)).collect();
        ports.retain(|port| !is_removed(port) && !replaced.contains(&mapping(port)));
        let key = |port: &PortConfig| {
            let PortConfig { name, protocol, target_port, published_port, publish_mode, host_ips } =
                port.clone();
            (target_port, published_port, protocol, publish_mode, name, host_ips)
        };
        let mut present: BTreeSet<_> = ports.iter().map(key).collect();
        ports.extend(
            self.publish_add.iter().flat_map(Ports::configs).filter(|port| present.insert(key(port))),
        );
        ports.sort_by_cached_key(|port| {
            format!("{}:{}/{}/{}", port.published_port, port.target_port, port.protocol, port.publish_mode)
        });
    }
}

/// Edits an optional value. One that stays empty stays absent, because its appearance would restart tasks.
fn edit_optional<T: Default + PartialEq>(slot: &mut Option<T>, edit: impl FnOnce(&mut T)) {
    match slot {
        Some(value) => edit(value),
        None => {
            let mut value = T::default();
            edit(&mut value);
            *slot = (value != T::default()).then_some(value);
        }
    }
}

fn edit_map(map: &mut BTreeMap<String, String>, removed: &[String], added: &[String]) {
    removed.iter().for_each(|key| {
        map.remove(key);
    });
    map.extend(added.iter().map(|text| pair(text)));
}

fn edit_list(list: &mut Vec<String>, removed: &[String], added: &[String]) {
    if removed.is_empty() && added.is_empty() {
        return;
    }
    list.retain(|item| !removed.contains(item) && !added.contains(item));
    list.extend(added.iter().cloned());
    list.sort();
    list.dedup();
}
