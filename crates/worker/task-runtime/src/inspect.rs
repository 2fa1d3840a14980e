//! The settings of a task's container in the format of the Engine API, for `docker inspect`.

use std::collections::BTreeMap;

use agent::TaskAssignment;
use container::{Device, Seccomp};
use container_config::DaemonDefaults;
use container_config::spec::HostSettings;
use engine_json::container::{DeviceMapping, DeviceRequest, EndpointSettings, HostConfig, Resources};

use crate::container_spec::uses_host_network;
use crate::dns_server::short_id;

/// Returns the host configuration that corresponds to the settings of a task's container.
pub fn host_config(assignment: &TaskAssignment, settings: &HostSettings) -> HostConfig {
    let spec = &assignment.spec.task.container;
    HostConfig {
        network_mode: if uses_host_network(assignment) { "host" } else { "default" }.to_owned(),
        log_config: settings.log.config().clone(),
        cap_add: settings.capabilities_add.clone(),
        cap_drop: settings.capabilities_drop.clone(),
        dns: settings.dns.nameservers.clone(),
        dns_search: settings.dns.search.clone(),
        dns_options: settings.dns.options.clone(),
        extra_hosts: spec.hosts.iter().flat_map(|line| extra_hosts(line)).collect(),
        group_add: settings.groups.clone(),
        oom_score_adj: spec.oom_score_adj,
        privileged: settings.privileged,
        readonly_rootfs: settings.read_only,
        security_opt: security_options(settings),
        sysctls: settings.sysctls.clone(),
        mounts: spec.mounts.iter().map(engine_json::Mount::from).collect(),
        init: spec.init,
        resources: resources(assignment, settings),
        ..HostConfig::default()
    }
}

/// Adds the defaults of the daemon. As in Docker, `Init` stays absent if the task leaves it to the daemon.
pub fn with_defaults(config: HostConfig, defaults: &DaemonDefaults) -> HostConfig {
    let init = config.init;
    HostConfig { init, ..defaults.apply(config) }
}

/// Converts a line of `/etc/hosts` to the format of `--add-host`.
fn extra_hosts(line: &str) -> Vec<String> {
    let mut words = line.split_whitespace();
    let address = words.next().unwrap_or_default();
    words.map(|name| format!("{name}:{address}")).collect()
}

fn device(device: &Device) -> DeviceMapping {
    DeviceMapping {
        path_on_host: device.host.display().to_string(),
        path_in_container: device.target.display().to_string(),
        cgroup_permissions: device.permissions.clone(),
    }
}

fn cdi_request(name: String) -> DeviceRequest {
    DeviceRequest { driver: "cdi".into(), device_ids: vec![name], ..DeviceRequest::default() }
}

/// Returns the effective limit of memory plus swap.
fn memory_swap(memory: i64, requested: Option<i64>) -> i64 {
    requested.unwrap_or(memory.saturating_mul(2))
}

fn resources(assignment: &TaskAssignment, settings: &HostSettings) -> Resources {
    let limits = &settings.resources;
    let signed = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let ulimits = assignment.spec.task.container.ulimits.iter().cloned();
    let memory = limits.memory_bytes.map_or(0, signed);
    Resources {
        memory,
        memory_reservation: limits.memory_reservation_bytes.map_or(0, signed),
        memory_swap: memory_swap(memory, limits.memory_swap_bytes),
        memory_swappiness: limits.memory_swappiness.map(signed),
        nano_cpus: limits.nano_cpus.map_or(0, signed),
        pids_limit: limits.pids.map(signed),
        ulimits: ulimits.map(engine_json::Ulimit::from).collect(),
        devices: settings.devices.iter().map(device).collect(),
        device_requests: assignment
            .spec
            .task
            .container
            .labels
            .extensions()
            .cdi_devices
            .iter()
            .cloned()
            .map(cdi_request)
            .collect(),
        ..Resources::default()
    }
}

fn security_options(settings: &HostSettings) -> Vec<String> {
    let seccomp = match &settings.seccomp {
        Seccomp::Default => None,
        Seccomp::Unconfined => Some("seccomp=unconfined".to_owned()),
        Seccomp::Profile(profile) => Some(format!("seccomp={profile}")),
    };
    let no_new_privileges = settings.no_new_privileges.then(|| "no-new-privileges".to_owned());
    let apparmor = settings.apparmor.as_ref().map(|profile| format!("apparmor={profile}"));
    no_new_privileges.into_iter().chain(seccomp).chain(apparmor).collect()
}

/// Returns the endpoints of a task, by the names of its networks.
pub fn endpoints(assignment: &TaskAssignment) -> BTreeMap<String, EndpointSettings> {
    let addresses = assignment.task.addresses.iter().zip(&assignment.networks);
    let endpoints = addresses.map(|(address, network)| {
        // Journals of earlier versions have no names of networks.
        let id = network.id.to_string();
        let name = if network.name.is_empty() { id.clone() } else { network.name.clone() };
        let endpoint = EndpointSettings {
            dns_names: if network.ingress { Vec::new() } else { dns_names(assignment) },
            network_id: id,
            // As in the verbose description of the network, which managers give.
            endpoint_id: format!("{:032x}{:032x}", assignment.task.id.bits(), network.id.bits()),
            ip_address: address.address.to_string(),
            ip_prefix_len: network.prefix_of(address.address),
            mac_address: format_mac(network::mac_of(address.address)),
            ..EndpointSettings::default()
        };
        (name, endpoint)
    });
    let host =
        engine::NETWORK_IDS.iter().filter(|(name, _)| *name == "host" && uses_host_network(assignment));
    let host = host.map(|(name, id)| {
        let endpoint = EndpointSettings { network_id: (*id).to_owned(), ..EndpointSettings::default() };
        ((*name).to_owned(), endpoint)
    });
    endpoints.chain(host).collect()
}

/// Returns the DNS names of a task's container.
pub fn dns_names(assignment: &TaskAssignment) -> Vec<String> {
    let hostname = assignment.spec.task.container.hostname.clone();
    let names = [assignment.container_name(), short_id(assignment.task.id), hostname];
    names.into_iter().filter(|name| !name.is_empty()).collect()
}

pub fn format_mac(mac: [u8; 6]) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swap_limit_is_twice_the_memory_by_default() {
        for (memory, requested, shown) in
            [(0, None, 0), (64, None, 128), (64, Some(96), 96), (64, Some(-1), -1)]
        {
            assert_eq!(memory_swap(memory, requested), shown);
        }
    }
}
