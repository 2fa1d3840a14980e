//! Allocation of ports published in ingress mode, on every node, and conflicts between the ports of services.
//!
//! Other conflicts are found where they arise: `scheduler` places tasks with the same host-mode port on different
//! nodes, `network` binds the host's ports of containers, and `compose` compares the services of one file.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{PortSpec, Protocol, PublishMode, PublishedPort, Service, ServiceId};
use store::View;

use crate::error::{PortConflict, WaitReason};

/// The port range for services that name no published port, as in Swarm.
const DYNAMIC: RangeInclusive<u16> = 30_000..=32_767;

/// The service that owns each ingress port. Each protocol has its own ports.
#[derive(Debug, Default)]
pub(crate) struct PortTable {
    owners: BTreeMap<(Protocol, u16), PortOwner>,
    /// The ports of daemons and their registries, which are not chosen for a service.
    of_daemons: BTreeSet<(Protocol, u16)>,
    /// The ports from which nodes pull. A service that got one by chance would supply the images of others.
    of_registries: BTreeSet<u16>,
    /// The owners that share their ports with their successors.
    replaced: BTreeSet<ServiceId>,
}

#[derive(Debug)]
struct PortOwner {
    service: ServiceId,
    name: String,
}

impl PortTable {
    /// Reads the owners of the ports that these services have or may get. The table is valid for no other service.
    pub(crate) fn for_services<'a>(view: &View, services: impl Iterator<Item = &'a Arc<Service>>) -> Self {
        let named = services.flat_map(|it| it.spec.endpoint.ports.iter().chain(&it.endpoint.ports));
        let numbers: BTreeSet<u16> =
            named.filter(|port| is_ingress(port)).map(|port| port.published).collect();
        if numbers.is_empty() {
            return Self::default();
        }
        let ranges = numbers.into_iter().map(|number| if number == 0 { DYNAMIC } else { number..=number });
        let owners: BTreeMap<ServiceId, &Arc<Service>> =
            ranges.flat_map(|range| view.services_with_ports_in(range)).map(|it| (it.id, it)).collect();
        let registries = view.registry_ports().map(|port| (Protocol::Tcp, port));
        let of_daemons = view.reserved_ports().into_keys().chain(registries).collect();
        let replaced =
            owners.values().filter(|owner| view.is_being_replaced(owner)).map(|owner| owner.id).collect();
        let mut ports =
            Self { owners: BTreeMap::new(), of_daemons, of_registries: registry_ports(view), replaced };
        for service in owners.into_values() {
            ports.hold(service, &service.endpoint.ports);
        }
        ports
    }

    /// Returns the ports of a service with all published ports filled in, without reserving them.
    ///
    /// A port allocated earlier for the same name, protocol and target is kept.
    pub(crate) fn choose(&self, service: &Service) -> Result<Vec<PublishedPort>, WaitReason> {
        let mut ports: Vec<PublishedPort> = service.spec.endpoint.ports.clone();
        for port in ports.iter().filter(|port| is_ingress(port) && port.published != 0) {
            if !has_ingress_port(service, port) {
                self.check_free(service.id, port)?;
            }
        }
        let mut before = service.endpoint.ports.clone();
        for at in 0..ports.len() {
            if !is_ingress(&ports[at]) || ports[at].published != 0 {
                continue;
            }
            let is_free = |number: u16| {
                let candidate = (ports[at].protocol, number);
                let is_own =
                    ports.iter().any(|port| is_ingress(port) && (port.protocol, port.published) == candidate);
                !is_own
                    && !self.of_daemons.contains(&candidate)
                    && self.owners.get(&candidate).is_none_or(|owner| owner.service == service.id)
            };
            let previous_index =
                before.iter().position(|old| is_same(old, &ports[at]) && is_free(old.published));
            let number = match previous_index {
                Some(previous_index) => before.swap_remove(previous_index).published,
                None => DYNAMIC
                    .into_iter()
                    .find(|number| is_free(*number) && !self.of_registries.contains(number))
                    .ok_or_else(|| WaitReason::NoFreePort {
                        protocol: ports[at].protocol,
                        from: *DYNAMIC.start(),
                        to: *DYNAMIC.end(),
                    })?,
            };
            ports[at].published = number;
        }
        Ok(ports)
    }

    /// Replaces the ports of a service.
    pub(crate) fn replace(&mut self, service: &Service, ports: &[PublishedPort]) {
        self.owners.retain(|_, owner| owner.service != service.id);
        self.hold(service, ports);
    }

    fn hold(&mut self, service: &Service, ports: &[PublishedPort]) {
        for port in ports.iter().filter(|port| is_ingress(port)) {
            let owner = PortOwner { service: service.id, name: service.spec.name.clone() };
            self.owners.insert((port.protocol, port.published), owner);
        }
    }

    fn check_free(&self, service: ServiceId, port: &PortSpec) -> Result<(), PortConflict> {
        match self.owners.get(&(port.protocol, port.published)) {
            Some(owner) if owner.service != service && !self.replaced.contains(&owner.service) => {
                Err(conflict_with(port, &owner.name, owner.service))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// Returns the ports in the image names of services, and in the mirrors and proxies of nodes.
fn registry_ports(view: &View) -> BTreeSet<u16> {
    let port = |address: &str| address.rsplit_once(':')?.1.parse::<u16>().ok();
    view.image_registries().chain(view.registry_mirrors()).filter_map(port).collect()
}

/// Returns an error if another service than `own` publishes one of the ports or is about to. [`plan`](crate::plan)
/// refuses those that are taken later.
pub fn check_ports(
    view: &View,
    ports: &[PortSpec],
    own_service: Option<ServiceId>,
) -> Result<(), PortConflict> {
    for port in ports.iter().filter(|port| port.published != 0) {
        // After a failed release, a service and its successor both have the port, and have to remain editable.
        if own_service.and_then(|id| view.service(id)).is_some_and(|own| has_ingress_port(own, port)) {
            continue;
        }
        let users = view.services_using_port(port.published).into_iter();
        for other in users.filter(|service| Some(service.id) != own_service) {
            let mut published =
                other.endpoint.ports.iter().chain(other.active_specs().flat_map(|spec| &spec.endpoint.ports));
            if let Some(conflicting) = published.find(|existing| conflicts(existing, port)) {
                return Err(conflict_with(conflicting, &other.spec.name, other.id));
            }
        }
    }
    Ok(())
}

/// Returns `true` if the ports cannot be published at the same time. Two host-mode ports do not conflict here, since
/// the scheduler places their tasks on different nodes.
fn conflicts(existing: &PortSpec, requested: &PortSpec) -> bool {
    existing.published == requested.published
        && existing.protocol == requested.protocol
        && (is_ingress(existing) || is_ingress(requested))
}

/// Describes a port that a service has, in Swarm's words.
fn conflict_with(port: &PortSpec, name: &str, service: ServiceId) -> PortConflict {
    PortConflict { port: port.published, mode: port.mode, name: name.to_owned(), service }
}

fn has_ingress_port(service: &Service, port: &PortSpec) -> bool {
    is_ingress(port) && service.endpoint.ports.iter().any(|own| is_ingress(own) && conflicts(own, port))
}

fn is_ingress(port: &PortSpec) -> bool {
    port.mode == PublishMode::Ingress
}

fn is_same(old: &PublishedPort, port: &PortSpec) -> bool {
    is_ingress(old) && (&old.name, old.protocol, old.target) == (&port.name, port.protocol, port.target)
}
