//! Conversion of a task to the container that runs it.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use agent::TaskAssignment;
use container::{Device, InMemoryFile, Resources, Seccomp};
use container_config::mounts::{Mount, MountSource};
use container_config::spec::{ExtraHost, HostSettings, RequestedDevices, ulimit};
use container_config::{DaemonDefaults, check};
use engine_json::container::Config;
use image::Image;
use model::{
    AppArmor, ContainerSpec, GenericResource, HostDevice, Limits, NodeId, PredefinedNetwork, Privileges,
    Reservations, TaskSpec, VolumeId,
};

use crate::TASK_LABEL;
use crate::host::HostProperties;
use crate::inspect;

/// The input for the container of a task.
pub struct ContainerInput<'a> {
    pub assignment: &'a TaskAssignment,
    pub id: &'a engine::ContainerId,
    pub image: Image,
    pub host: &'a HostProperties,
    pub defaults: &'a DaemonDefaults,
    pub node: NodeId,
    /// The files of its secrets and configs.
    pub files: Vec<InMemoryFile>,
    /// Its networks; `None` with the network of the host.
    pub attached: Option<network::AttachmentStatus>,
}

/// Returns `true` if a task uses the network of the host.
pub fn uses_host_network(assignment: &TaskAssignment) -> bool {
    let mut attachments = assignment.spec.task.networks.iter();
    attachments.any(|attachment| PredefinedNetwork::find(&attachment.target) == Some(PredefinedNetwork::Host))
}

/// Returns the container of a task.
pub fn build(input: ContainerInput<'_>) -> Result<engine::TaskContainer, container_config::Error> {
    let ContainerInput { assignment, id, image, host, defaults, node, files, attached } = input;
    let on_bridge = attached.as_ref().and_then(|attached| attached.bridge_address);
    let settings = settings(assignment, defaults)?;
    Ok(engine::TaskContainer {
        id: id.to_owned(),
        name: assignment.container_name(),
        config: config(assignment, host, node),
        mounts: mounts(assignment)?,
        anonymous: anonymous_policy(assignment),
        volume_ids: volume_ids(assignment),
        host_config: inspect::with_defaults(inspect::host_config(assignment, &settings), defaults),
        settings: defaults.apply_to_task(settings),
        addresses: hostname_addresses(assignment, on_bridge),
        networks: inspect::endpoints(assignment),
        image,
        files,
        attached,
    })
}

/// Returns the treatment of a task's anonymous volumes.
pub fn anonymous_policy(assignment: &TaskAssignment) -> engine::AnonymousPolicy {
    engine::AnonymousPolicy {
        volumes: assignment.spec.service_labels.extensions().anonymous_volumes,
        is_job: assignment.task.is_job,
        stack: assignment.spec.service_labels.get(model::STACK_LABEL).cloned(),
    }
}

/// Programs bind and advertise the address of their hostname, and other tasks reach only those on overlays.
/// The crate `network` redirects published ports to the first one.
fn hostname_addresses(assignment: &TaskAssignment, on_bridge: Option<Ipv4Addr>) -> Vec<Ipv4Addr> {
    let all = assignment.task.addresses.iter().zip(&assignment.networks);
    let (ingress, overlays): (Vec<_>, Vec<_>) = all.partition(|(_, network)| network.ingress);
    let (on_bridge, listed) = if overlays.is_empty() { (on_bridge, ingress) } else { (None, overlays) };
    on_bridge.into_iter().chain(listed.iter().map(|(address, _)| address.address)).collect()
}

fn config(assignment: &TaskAssignment, host: &HostProperties, node: NodeId) -> Config {
    let spec = &assignment.spec.task.container;
    let words = |words: &[String]| (!words.is_empty()).then(|| words.to_vec());
    Config {
        hostname: spec.hostname.clone(),
        user: spec.user.clone(),
        tty: spec.tty,
        open_stdin: spec.open_stdin,
        stdin_once: spec.open_stdin && assignment.spec.one_off.is_some(),
        env: [
            identity_variables(assignment, host, node),
            spec.env.clone(),
            GenericResource::env_vars(&assignment.task.generic),
        ]
        .concat(),
        entrypoint: words(&spec.command),
        cmd: words(&spec.args),
        healthcheck: healthcheck(assignment).map(engine_json::Healthcheck::from),
        image: spec.image.clone(),
        working_dir: spec.dir.clone(),
        labels: labels(assignment, node),
        stop_signal: spec.stop_signal.clone(),
        stop_timeout: spec.stop_grace_period.map(|grace| grace.as_secs_f64().ceil() as i64),
        ..Config::default()
    }
}

/// A job ignores a check that it only inherits: that of an application's image asks a server which the job does not run.
fn healthcheck(assignment: &TaskAssignment) -> Option<model::Healthcheck> {
    let (own, inherited) = (&assignment.spec.task.container.healthcheck, model::Healthcheck::default());
    if assignment.task.is_job && own.as_ref().is_none_or(|check| *check == inherited) {
        return Some(model::Healthcheck { test: vec!["NONE".to_owned()], ..inherited });
    }
    own.clone()
}

/// Returns the environment variables that identify a task.
fn identity_variables(assignment: &TaskAssignment, host: &HostProperties, node: NodeId) -> Vec<String> {
    vec![
        format!("DROVER_SERVICE_NAME={}", assignment.spec.service_name),
        format!("DROVER_TASK_ID={}", assignment.task.id),
        format!("DROVER_TASK_SLOT={}", assignment.task.slot),
        format!("DROVER_NODE_ID={node}"),
        format!("DROVER_NODE_HOSTNAME={}", host.hostname),
    ]
}

/// Returns the labels of a task's container: those of the user, and those by which Docker's tools identify it.
fn labels(assignment: &TaskAssignment, node: NodeId) -> BTreeMap<String, String> {
    let (task, spec) = (&assignment.task, &assignment.spec);
    let system_labels = [
        ("com.docker.swarm.task", String::new()),
        (TASK_LABEL, task.id.to_string()),
        (engine::TASK_NAME_LABEL, assignment.container_name()),
        ("com.docker.swarm.node.id", node.to_string()),
        (engine_json::container::SERVICE_LABEL, task.service.to_string()),
        ("com.docker.swarm.service.name", spec.service_name.clone()),
    ];
    let mut labels = spec.task.container.labels.to_map();
    labels.extend(system_labels.map(|(key, value)| (key.to_owned(), value)));
    labels
}

fn settings(
    assignment: &TaskAssignment,
    defaults: &DaemonDefaults,
) -> Result<HostSettings, container_config::Error> {
    let TaskSpec { container, resources: requirements, log_driver, .. } = &assignment.spec.task;
    // All fields are named, so that a new one is not forgotten here.
    let ContainerSpec {
        labels,
        groups,
        privileges,
        init,
        read_only,
        hosts,
        dns,
        sysctls,
        capability_add,
        capability_drop,
        ulimits,
        oom_score_adj,
        // Converted by `config`.
        image: _,
        command: _,
        args: _,
        hostname: _,
        env: _,
        dir: _,
        user: _,
        stop_signal: _,
        tty: _,
        open_stdin: _,
        healthcheck: _,
        // Converted by `mounts` and by `expansion::expand`.
        mounts: _,
        secrets: _,
        // Used when the container is stopped.
        stop_grace_period: _,
        // Linux has only the default.
        isolation: _,
    } = container;
    let Privileges { seccomp, app_armor, no_new_privileges } = privileges.clone().unwrap_or_default();
    let model::ContainerExtensions { is_privileged, host_devices, cdi_devices, umask } = labels.extensions();
    Ok(HostSettings {
        groups: groups.clone(),
        read_only: *read_only,
        extra_hosts: extra_hosts(hosts)?,
        dns: dns.clone().unwrap_or_default(),
        devices: host_devices.iter().map(device).collect(),
        device_requests: cdi_devices
            .iter()
            .cloned()
            .map(|name| RequestedDevices::Named(vec![name]))
            .collect(),
        resources: resources(requirements.clone().unwrap_or_default()),
        ulimits: ulimits.iter().map(|limit| ulimit(&limit.name, limit.soft, limit.hard)).collect(),
        capabilities_add: capability_add.clone(),
        capabilities_drop: capability_drop.clone(),
        privileged: *is_privileged,
        seccomp: seccomp_profile(seccomp.unwrap_or(model::Seccomp::Default)),
        no_new_privileges,
        apparmor: match app_armor {
            None | Some(AppArmor::Default) => None,
            Some(AppArmor::Disabled) => Some("unconfined".to_owned()),
        },
        sysctls: sysctls.clone(),
        oom_score_adj: check::oom_score_adj(*oom_score_adj)?,
        umask: *umask,
        init: init.unwrap_or(defaults.init),
        log: defaults.log_settings(log_driver.as_ref())?,
        ..HostSettings::default()
    })
}

fn seccomp_profile(profile: model::Seccomp) -> Seccomp {
    match profile {
        model::Seccomp::Default => Seccomp::Default,
        model::Seccomp::Unconfined => Seccomp::Unconfined,
        model::Seccomp::Custom(profile) => Seccomp::Profile(String::from_utf8_lossy(&profile).into_owned()),
    }
}

/// Parses lines of `/etc/hosts`, each of which may have several names.
fn extra_hosts(lines: &[String]) -> Result<Vec<ExtraHost>, container_config::Error> {
    let entries = lines.iter().flat_map(|line| {
        let mut words = line.split_whitespace();
        let address = words.next().unwrap_or_default();
        words.map(move |name| ExtraHost::new(name, address))
    });
    entries.collect()
}

fn device(HostDevice { host, target, access }: &HostDevice) -> Device {
    Device { host: host.into(), target: target.into(), permissions: access.clone() }
}

fn resources(requirements: model::Resources) -> Resources {
    let model::Resources { limits, reservations, swap, swappiness } = requirements;
    let Limits { nano_cpus, memory_bytes, pids } = limits.unwrap_or_default();
    // The scheduler alone regards reservations of CPUs.
    let Reservations { nano_cpus: _, memory_bytes: reserved_bytes, generic: _ } =
        reservations.unwrap_or_default();
    let unless_zero = |value: u64| (value != 0).then_some(value);
    Resources {
        memory_bytes: unless_zero(memory_bytes),
        // The limit of a container is for memory and swap together.
        memory_swap_bytes: swap.map(|swap| match swap {
            model::SwapLimit::Unlimited => -1,
            model::SwapLimit::Bytes(_) => swap.to_signed().saturating_add_unsigned(memory_bytes),
        }),
        memory_swappiness: swappiness,
        memory_reservation_bytes: unless_zero(reserved_bytes),
        nano_cpus: unless_zero(nano_cpus),
        pids: unless_zero(pids),
        ..Resources::default()
    }
}

/// Returns the ids of the copies that a task is bound to, by name.
pub fn volume_ids(assignment: &TaskAssignment) -> BTreeMap<String, VolumeId> {
    let volumes = assignment.task.volumes.iter().filter(|volume| !model::is_host_directory(&volume.name));
    volumes.filter_map(|volume| Some((volume.name.clone(), volume.id?))).collect()
}

fn mounts(assignment: &TaskAssignment) -> Result<Vec<Mount>, container_config::Error> {
    let mut mounts =
        assignment.spec.task.container.mounts.iter().map(Mount::try_from).collect::<Result<Vec<_>, _>>()?;
    // Without the label, `shop_x_data` of the stack `shop_x` would pass for a volume of `shop` once its service is removed.
    let stack = assignment.spec.service_labels.get(model::STACK_LABEL).filter(|stack| stack.contains('_'));
    for mount in &mut mounts {
        if let (Some(stack), MountSource::Volume { name, create_options, .. }) = (stack, &mut mount.source)
            && name.starts_with(&format!("{stack}_"))
        {
            create_options.labels.entry(model::STACK_LABEL.to_owned()).or_insert_with(|| stack.clone());
        }
    }
    Ok(mounts)
}

#[cfg(test)]
mod tests;
