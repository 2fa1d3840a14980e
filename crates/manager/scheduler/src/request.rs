//! The requirements of a spec on its nodes.

use std::collections::BTreeSet;

use model::{
    Constraint, FormatVersion, MountKind, NodeId, Operator, Platform, Protocol, Reservations, ServiceId,
    TaskSpec, TaskTemplate,
};
use store::View;

use crate::volume::{Location, VolumeRequirement};

/// The resources that a task uses exclusively on its node.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ResourceRequest {
    pub(crate) reservations: Reservations,
    /// Ports published in host mode.
    pub(crate) host_ports: Vec<HostPort>,
}

/// A port of a node.
pub(crate) type HostPort = (u16, Protocol);

/// A driver that a node must have.
#[derive(Debug, PartialEq)]
pub(crate) struct Driver {
    pub(crate) kind: &'static str,
    pub(crate) name: String,
}

/// The requirements of a spec on its nodes.
#[derive(Debug)]
pub(crate) struct SchedulingRequest {
    pub(crate) service: ServiceId,
    pub(crate) resources: ResourceRequest,
    pub(crate) constraints: Vec<Constraint>,
    pub(crate) platforms: Vec<Platform>,
    pub(crate) nodes_without_image: BTreeSet<NodeId>,
    pub(crate) drivers: Vec<Driver>,
    /// The maximum number of tasks of the service per node; 0 means unlimited.
    pub(crate) max_replicas: u64,
    pub(crate) volumes: Vec<VolumeRequirement>,
    pub(crate) tolerates_disk_pressure: bool,
    /// Set during a rehearsal in which some nodes may be too old to confine tasks.
    pub(crate) checks_confinement: bool,
    /// The placement preferences, outermost first.
    pub(crate) spread: Vec<String>,
}

impl SchedulingRequest {
    /// Returns `true` if the tasks need the nodes that have their data, so that a further node would not take them.
    pub(crate) fn is_bound(&self) -> bool {
        self.volumes
            .iter()
            .any(|volume| matches!(volume.location, Location::Copies(_) | Location::Beside { .. }))
    }

    /// Returns the requirements of the spec's tasks that have these volumes.
    pub(crate) fn new(view: &View, spec: &TaskTemplate, volumes: Vec<VolumeRequirement>) -> Self {
        let placement = spec.task.placement.clone().unwrap_or_default();
        Self {
            service: spec.id.service,
            resources: ResourceRequest::of(spec),
            constraints: parse_constraints(spec),
            platforms: placement.platforms,
            nodes_without_image: view.nodes_without_image(spec),
            drivers: drivers(&spec.task),
            max_replicas: placement.max_replicas,
            volumes,
            tolerates_disk_pressure: false,
            checks_confinement: view.is_rehearsal() && view.format() < FormatVersion::V7,
            spread: placement.spread,
        }
    }
}

/// Returns `true` if other tasks can be in the way of this spec's tasks.
pub fn competes_for_room(spec: &TaskTemplate) -> bool {
    spec.task.placement.as_ref().is_some_and(|placement| placement.max_replicas > 0)
        || !ResourceRequest::of(spec).is_empty()
}

pub(crate) fn parse_constraints(spec: &TaskTemplate) -> Vec<Constraint> {
    let texts = spec.task.placement.iter().flat_map(|placement| &placement.constraints);
    texts.map(|text| parse_constraint(text)).collect()
}

/// Parses a constraint. `control` refuses constraints that do not parse; such a constraint has no key and matches no
/// node.
fn parse_constraint(text: &str) -> Constraint {
    let unreadable = |_| Constraint { key: String::new(), operator: Operator::Equal, value: text.to_owned() };
    text.parse().unwrap_or_else(unreadable)
}

impl ResourceRequest {
    pub(crate) fn of(spec: &TaskTemplate) -> Self {
        let ports = spec.endpoint.host_ports().filter(|port| port.published != 0);
        Self {
            reservations: spec.task.reservations().cloned().unwrap_or_default(),
            host_ports: ports.map(|port| (port.published, port.protocol)).collect(),
        }
    }

    pub(crate) fn has_reservation(&self) -> bool {
        !self.reservations.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.has_reservation() && self.host_ports.is_empty()
    }
}

/// The built-in log drivers.
const LOG_DRIVERS: [&str; 3] = ["none", "json-file", "local"];

fn drivers(task: &TaskSpec) -> Vec<Driver> {
    let volumes = task.container.mounts.iter().filter_map(|mount| match &mount.kind {
        MountKind::Volume(volume) => volume.driver.as_ref().map(|(name, _)| name.clone()),
        MountKind::Bind(_) | MountKind::Tmpfs(_) | MountKind::Image { .. } => None,
    });
    let volumes = volumes.filter(|name| !matches!(name.as_str(), "" | "local"));
    let log = task.log_driver.iter().map(|driver| driver.name.clone());
    let log = log.filter(|name| !name.is_empty() && !LOG_DRIVERS.contains(&name.as_str()));
    let volumes = volumes.map(|name| Driver { kind: "Volume", name });
    volumes.chain(log.map(|name| Driver { kind: "Log", name })).collect()
}
