//! The index of services by their attributes, with which the write of one service does not visit all.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use image_reference::Reference;
use model::{EndpointMode, PredefinedNetwork, Service, ServiceId, VirtualIp};
use route::Host;

use crate::View;
use crate::table::Set;

const LAST_ID: ServiceId = ServiceId::from_bits(u128::MAX);

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ServiceIndex(Set<(Attribute, ServiceId)>);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Attribute {
    /// The host of a route, as it is written.
    Host(Arc<str>),
    /// A wildcard that includes the host of a route.
    Below(Arc<str>),
    PublishedPort(u16),
    AllocatedPort(u16),
    UnallocatedEndpoint,
    FixedAddress,
    Autoscaled,
    FollowsNodes,
    /// The registry of an image in a stored spec.
    Registry(Arc<str>),
}

impl ServiceIndex {
    pub(crate) fn update(&mut self, before: Option<&Service>, after: Option<&Service>) {
        let [before, after] = [before, after].map(|service| service.map(entries).unwrap_or_default());
        for entry in before.difference(&after) {
            self.0.remove(entry);
        }
        after.difference(&before).for_each(|entry| self.0.insert(entry.clone()));
    }

    fn ids(&self, first: Attribute, last: Attribute) -> impl Iterator<Item = ServiceId> {
        let range = (first, ServiceId::from_bits(0))..=(last, LAST_ID);
        self.0.range(range).map(|(_, id)| *id)
    }
}

fn entries(service: &Service) -> BTreeSet<(Attribute, ServiceId)> {
    let mut attributes = Vec::new();
    for spec in service.active_specs() {
        for route in spec.routes().iter() {
            attributes.push(Attribute::Host(route.host.as_str().into()));
            attributes.extend(wildcards(&route.host).map(Attribute::Below));
        }
        attributes.extend(spec.endpoint.ports.iter().map(|port| Attribute::PublishedPort(port.published)));
        let has_fixed_address = !spec.labels.extensions().fixed_addresses.is_empty();
        attributes.extend(has_fixed_address.then_some(Attribute::FixedAddress));
    }
    attributes.extend(service.endpoint.ports.iter().map(|port| Attribute::AllocatedPort(port.published)));
    attributes.extend(service.spec.autoscale_bounds().map(|_| Attribute::Autoscaled));
    let follows_nodes = !service.spec.mode.has_slots() || service.spec.labels.extensions().has_auto_rebalance;
    attributes.extend(follows_nodes.then_some(Attribute::FollowsNodes));
    let images = service.images().filter_map(|image| Reference::parse_normalized(image).ok());
    let images = images.filter(|image| !image.is_reserved());
    attributes.extend(images.map(|image| Attribute::Registry(image.registry().into())));
    attributes.extend((!is_allocated(service)).then_some(Attribute::UnallocatedEndpoint));
    attributes.into_iter().map(|attribute| (attribute, service.id)).collect()
}

/// Returns the wildcards that include a host.
fn wildcards(host: &Host) -> impl Iterator<Item = Arc<str>> {
    let of_parent = host.as_str().split_once('.').map(|(_, parent)| format!("*.{parent}").into());
    of_parent.into_iter().chain([Host::ANY.into()])
}

/// Returns `true` if the service alone shows that it has the endpoint of its spec, which requires networks by id.
fn is_allocated(service: &Service) -> bool {
    let (spec, virtual_ips) = (&service.spec, &service.endpoint.virtual_ips);
    let targets = spec.task.networks.iter().map(|attachment| &attachment.target);
    let networks =
        targets.filter(|target| PredefinedNetwork::find(target).is_none()).map(|id| id.parse().ok());
    service.endpoint.spec.as_ref() == Some(&spec.endpoint)
        && match spec.endpoint.mode {
            EndpointMode::Dnsrr => virtual_ips.is_empty(),
            // That of the ingress network is first.
            EndpointMode::Vip => virtual_ips
                .get(usize::from(spec.endpoint.needs_ingress_network())..)
                .is_some_and(|others| others.iter().map(|vip| Some(vip.network)).eq(networks)),
        }
}

impl View {
    /// Returns the services with a route whose host [overlaps](Host::overlaps) with one of these, in an active spec.
    pub fn services_with_routes_on<'h>(
        &self,
        hosts: impl IntoIterator<Item = &'h Host>,
    ) -> Vec<&Arc<Service>> {
        let attributes = hosts.into_iter().flat_map(|host| {
            let own = [Attribute::Host(host.as_str().into()), Attribute::Below(host.as_str().into())];
            wildcards(host).map(Attribute::Host).chain(own)
        });
        self.services_with_any(attributes.collect())
    }

    /// Returns the services that ask for one of these published ports in an active spec, with any protocol.
    pub fn services_publishing(&self, ports: &[u16]) -> Vec<&Arc<Service>> {
        self.services_with_any(ports.iter().copied().map(Attribute::PublishedPort).collect())
    }

    /// Returns the services that may lack the endpoint of their spec.
    pub fn services_awaiting_endpoints(&self) -> Vec<&Arc<Service>> {
        self.services_with_any([Attribute::UnallocatedEndpoint].into())
    }

    /// Returns the services that ask for a virtual IP in an active spec.
    pub fn services_with_fixed_addresses(&self) -> Vec<&Arc<Service>> {
        self.services_with_any([Attribute::FixedAddress].into())
    }

    /// Returns the virtual IPs that services ask for on networks on which they still have another one.
    pub fn awaited_virtual_ips(&self) -> Vec<(ServiceId, VirtualIp)> {
        let mut awaited = Vec::new();
        for service in self.services_with_fixed_addresses() {
            let requested = &service.spec.labels.extensions().fixed_addresses;
            for present in &service.endpoint.virtual_ips {
                // All stacks share the ingress network, and none is attached to it by name.
                let network = self.network(present.network).filter(|network| !network.spec.ingress);
                let address = network.and_then(|network| requested.get(&network.spec.name));
                if let Some(&address) = address.filter(|address| **address != present.address) {
                    awaited.push((service.id, VirtualIp { network: present.network, address }));
                }
            }
        }
        awaited
    }

    /// Returns the services that have this published port or ask for it, with any protocol.
    pub fn services_using_port(&self, port: u16) -> Vec<&Arc<Service>> {
        self.services_with_any([Attribute::PublishedPort(port), Attribute::AllocatedPort(port)].into())
    }

    /// Returns the services whose endpoints have ports.
    pub fn services_with_ports(&self) -> Vec<&Arc<Service>> {
        self.services_with_ports_in(0..=u16::MAX)
    }

    /// Returns the services whose endpoints have a published port in this range, with any protocol.
    pub fn services_with_ports_in(&self, ports: RangeInclusive<u16>) -> Vec<&Arc<Service>> {
        let [first, last] = [*ports.start(), *ports.end()].map(Attribute::AllocatedPort);
        let ids = self.indexes.services.ids(first, last);
        ids.collect::<BTreeSet<_>>().into_iter().filter_map(|id| self.service(id)).collect()
    }

    /// Returns the services whose spec has bounds for autoscaling.
    pub fn autoscaled_services(&self) -> Vec<&Arc<Service>> {
        self.services_with_any([Attribute::Autoscaled].into())
    }

    /// Returns the services that may get a task on a new node: global ones, and those that rebalance by themselves.
    pub fn services_following_nodes(&self) -> Vec<&Arc<Service>> {
        self.services_with_any([Attribute::FollowsNodes].into())
    }

    /// Returns the registries of the images in the stored specs of all services, ordered.
    pub fn image_registries(&self) -> impl Iterator<Item = &str> {
        let next = |name: &&str| {
            let (attribute, _) =
                self.indexes.services.0.after(&(Attribute::Registry((*name).into()), LAST_ID))?;
            if let Attribute::Registry(next) = attribute { Some(&**next) } else { None }
        };
        std::iter::successors(Some(""), next).skip(1)
    }

    /// Returns the services with an image of this registry in a stored spec.
    pub fn services_pulling_from(&self, registry: &str) -> impl Iterator<Item = &Arc<Service>> {
        let attribute = Attribute::Registry(registry.into());
        self.indexes.services.ids(attribute.clone(), attribute).filter_map(|id| self.service(id))
    }

    fn services_with_any(&self, attributes: BTreeSet<Attribute>) -> Vec<&Arc<Service>> {
        let mut ids = BTreeSet::new();
        for attribute in attributes {
            ids.extend(self.indexes.services.ids(attribute.clone(), attribute));
        }
        ids.into_iter().filter_map(|id| self.service(id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Draft, samples};

    #[test]
    fn index_finds_the_services_that_a_scan_finds() {
        let hosts = ["old.test", "*", "*.a.test", "a.test", "x.a.test", "y.a.test", "z.x.a.test", "single"];
        let mut draft = Draft::new(View::default());
        let mut parsed = Vec::new();
        // The last host replaces the first.
        for (id, host) in (1..8).cycle().zip(hosts) {
            let mut service = samples::service(id, &format!("s{id}"));
            service.spec.labels =
                [("drover.route".to_owned(), format!("http://{host}"))].into_iter().collect();
            service.spec.endpoint.route_format = Some(model::LabelFormat::Drover);
            parsed.push(service.spec.routes()[0].host.clone());
            draft.put(service);
        }

        for host in &parsed {
            let scanned = draft.view().services().filter(|other| other.spec.routes()[0].host.overlaps(host));
            assert_eq!(draft.view().services_with_routes_on([host]), scanned.collect::<Vec<_>>(), "{host}");
        }
    }

    #[test]
    fn registry_is_listed_once_until_its_last_service_has_left() {
        let mut draft = Draft::new(View::default());
        let mut put = |id, image: &str| {
            let mut service = samples::service(id, &format!("s{id}"));
            service.spec.task.container.image = image.to_owned();
            draft.put(service);
            let view = draft.view();
            let describe = |name| format!("{name} {}", view.services_pulling_from(name).count());
            view.image_registries().map(describe).collect::<Vec<_>>()
        };

        assert_eq!(put(1, "a.test:5000/web"), ["a.test:5000 1"]);
        assert_eq!(put(2, "a.test:5000/db"), ["a.test:5000 2"]);
        assert_eq!(put(1, "nginx"), ["a.test:5000 1", "docker.io 1"]);
        assert_eq!(put(2, "redis"), ["docker.io 2"]);
    }
}
