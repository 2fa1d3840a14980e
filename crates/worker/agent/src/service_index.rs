//! An index of a node's assignments, with which a change of one service does not visit the items of others. Pure.

use std::collections::BTreeSet;

use model::{Protocol, ServiceId, TaskId};
use wire::assignment::{AssignedPort, AssignmentItem, AssignmentItems, ItemKey, differences};

/// The assignments of a node by service.
#[derive(Debug, Default, PartialEq)]
pub struct ServiceIndex {
    /// The items that are indexed.
    items: AssignmentItems,
    keys: BTreeSet<(ServiceId, ItemKey)>,
    listen_ports: BTreeSet<(u16, ServiceId)>,
}

impl ServiceIndex {
    /// Indexes other items, at a cost proportional to their differences from the previous ones.
    pub(crate) fn update(&mut self, items: &AssignmentItems) {
        let previous = std::mem::replace(&mut self.items, items.clone());
        for (old, new) in differences(&previous, items) {
            old.and_then(key_entry).iter().for_each(|entry| _ = self.keys.remove(entry));
            old.into_iter().flat_map(port_entries).for_each(|entry| _ = self.listen_ports.remove(&entry));
            self.keys.extend(new.and_then(key_entry));
            self.listen_ports.extend(new.into_iter().flat_map(port_entries));
        }
    }

    /// Returns the items of a service.
    pub(crate) fn items(&self, service: ServiceId) -> impl Iterator<Item = &AssignmentItem> {
        // Task keys sort before all others.
        self.items_from(service, ItemKey::Task(TaskId::from_bits(0)))
    }

    pub(crate) fn ports(&self, service: ServiceId) -> impl Iterator<Item = &AssignedPort> {
        let items = self.items_from(service, ItemKey::Port(0, Protocol::Tcp));
        items.map_while(|item| if let AssignmentItem::Port(port) = item { Some(port) } else { None })
    }

    fn items_from(&self, service: ServiceId, first: ItemKey) -> impl Iterator<Item = &AssignmentItem> {
        let keys = self.keys.range((service, first)..).take_while(move |(owner, _)| *owner == service);
        keys.filter_map(|(_, key)| self.items.get(key))
    }

    /// Returns the ports that routes need, ordered.
    pub(crate) fn listen_ports(&self) -> Vec<u16> {
        let first_from = |port| Some(self.listen_ports.range((port, ServiceId::from_bits(0))..).next()?.0);
        std::iter::successors(first_from(0), |port: &u16| first_from(port.checked_add(1)?)).collect()
    }
}

/// Returns the service to whose network state an item belongs.
pub(crate) fn service_of(item: &AssignmentItem) -> Option<ServiceId> {
    match item {
        AssignmentItem::Endpoint(endpoint) => Some(endpoint.service),
        AssignmentItem::Port(port) => Some(port.service),
        AssignmentItem::Service(names) => Some(names.service),
        AssignmentItem::Routes(routes) => Some(routes.service),
        AssignmentItem::Policy(policy) => Some(policy.service),
        AssignmentItem::Task(_)
        | AssignmentItem::TaskTemplate(_)
        | AssignmentItem::Network(_)
        | AssignmentItem::Node(_)
        | AssignmentItem::Secret(_)
        | AssignmentItem::Certificate(_)
        | AssignmentItem::Image(_) => None,
    }
}

fn key_entry(item: &AssignmentItem) -> Option<(ServiceId, ItemKey)> {
    Some((service_of(item)?, item.key()))
}

fn port_entries(item: &AssignmentItem) -> Vec<(u16, ServiceId)> {
    let AssignmentItem::Routes(assigned) = item else { return Vec::new() };
    let routes = assigned.labels.routes().unwrap_or_default();
    routes
        .iter()
        .flat_map(|route| route.scheme.listen_ports())
        .map(|port| (*port, assigned.service))
        .collect()
}
