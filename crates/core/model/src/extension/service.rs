//! The extensions of a service.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::OnceLock;

use super::{Extensions, ParsedLabels, Reader, autoscale, dependency, job_schedule, port, traffic};
use crate::{
    AutoscaleSettings, Definitions, Dependency, HostDirectories, HostIps, PortOptions, Risk, RouteCache,
    ScheduleSettings, TaskExtensions, TrafficPolicy,
};

/// The labels of a service.
pub type ServiceLabels = ParsedLabels<ServiceExtensions>;

/// The typed values of the labels of a service.
#[derive(Debug)]
pub struct ServiceExtensions {
    pub task: TaskExtensions,
    pub dependencies: Vec<Dependency>,
    /// Set if tasks may start with an empty volume although another node has one of the same name.
    pub has_volumes_per_node: bool,
    /// Read through [`ServiceSpec::bound_directories`](crate::ServiceSpec::bound_directories).
    pub host_directories: HostDirectories,
    /// Read through [`ServiceSpec::path_mounts`](crate::ServiceSpec::path_mounts).
    pub project_paths: crate::ProjectPaths,
    /// The virtual IPs that the service asks for, by the names of their networks.
    pub fixed_addresses: BTreeMap<String, Ipv4Addr>,
    pub backup: crate::BackupLabels,
    /// Whether its volumes have a standby; `None` for the setting of the cluster.
    pub wants_standby: Option<bool>,
    pub autoscale: AutoscaleSettings,
    pub traffic: TrafficPolicy,
    pub schedule: ScheduleSettings,
    /// Set if surplus tasks move when a node joins or returns.
    pub has_auto_rebalance: bool,
    /// Whether a version that answers worse fails its update; `None` for the setting of the cluster.
    pub checks_requests: Option<bool>,
    /// The paths that are requested from both versions during an update.
    pub update_probes: Vec<String>,
    /// `None` without the label, in which case an update keeps those of the service.
    pub accepted_risks: Option<std::collections::BTreeSet<Risk>>,
    /// The silenced problems, as `KIND` or `KIND/KEY`.
    pub silenced: Vec<String>,
    /// The ports of the containers that have options.
    pub ports: BTreeMap<u16, PortOptions>,
    /// By port of the containers. Read through [`PortSpec::host_ips`](crate::PortSpec::host_ips).
    pub host_ips: BTreeMap<u16, HostIps>,
    /// Read through [`ServiceSpec::routes`](crate::ServiceSpec::routes).
    pub routes: RouteCache,
    /// Read through [`ServiceSpec::middlewares`](crate::ServiceSpec::middlewares).
    pub middlewares: OnceLock<Definitions>,
}

impl Extensions for ServiceExtensions {
    const OBJECT: label::Object = label::Object::Service;

    fn read(reader: &mut Reader<'_>) -> Self {
        Self {
            ports: port::read(reader),
            host_ips: port::read_host_ips(reader),
            task: TaskExtensions::read(reader),
            has_volumes_per_node: reader
                .value(&label::VOLUMES, |text| (text == "per-node").then_some(()))
                .is_some(),
            host_directories: reader
                .value(&label::HOST_DIRECTORIES, HostDirectories::parse)
                .unwrap_or_default(),
            project_paths: reader
                .value(&label::PROJECT_PATHS, crate::ProjectPaths::parse)
                .unwrap_or_default(),
            dependencies: reader.parse(&label::DEPENDS_ON, dependency::parse).unwrap_or_default(),
            fixed_addresses: reader.value(&label::VIRTUAL_IPS, parse_fixed_addresses).unwrap_or_default(),
            backup: super::backup::read(reader),
            wants_standby: reader.value(&label::STANDBY, label::value::boolean),
            autoscale: autoscale::read(reader),
            traffic: traffic::read(reader),
            has_auto_rebalance: reader.boolean(&label::REBALANCE),
            checks_requests: reader.value(&label::UPDATE_CHECK_REQUESTS, label::value::boolean),
            update_probes: reader
                .value(&label::UPDATE_PROBES, crate::request_check::parse_probes)
                .unwrap_or_default(),
            accepted_risks: super::task::accepted_risks(reader),
            silenced: reader.value(&label::SILENCE, super::silence::parse_patterns).unwrap_or_default(),
            schedule: job_schedule::read(reader),
            routes: RouteCache::default(),
            middlewares: OnceLock::new(),
        }
    }
}

fn parse_fixed_addresses(text: &str) -> Option<BTreeMap<String, Ipv4Addr>> {
    let parse = |item: &str| {
        let (network, address) = item.rsplit_once('=')?;
        Some((network.to_owned(), address.parse().ok()?))
    };
    text.split(',').map(parse).collect()
}

impl ServiceExtensions {
    /// Returns `true` if the user has accepted a risk for this service.
    pub fn accepts(&self, risk: Risk) -> bool {
        self.accepted_risks.as_ref().is_some_and(|accepted| accepted.contains(&risk))
    }

    /// Returns the options of a port of the containers.
    pub fn port(&self, target: u16) -> PortOptions {
        self.ports.get(&target).copied().unwrap_or_default()
    }
}

impl ServiceLabels {
    /// Returns `true` if a change from these labels to the `next` ones replaces the tasks.
    pub fn change_replaces_tasks(&self, next: &Self) -> bool {
        let mut labels = label::CATALOGUE.iter().filter(|label| label.object == label::Object::Service);
        labels.any(|label| label.replaces_tasks(label.text_in(self), label.text_in(next)))
    }
}
