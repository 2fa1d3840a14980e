//! An index of a node's assignments, with which a change of one route does not visit all routes and endpoints. Pure.

use std::collections::BTreeSet;

use model::{NetworkId, ServiceId, TaskId};
use wire::assignment::{AssignmentItem, AssignmentItems, differences};

#[derive(Debug, Default, PartialEq)]
pub(crate) struct RoutingIndex {
    /// The items that are indexed.
    items: AssignmentItems,
    endpoints: BTreeSet<(NetworkId, ServiceId, TaskId)>,
    listen_ports: BTreeSet<(u16, ServiceId)>,
}

impl RoutingIndex {
    /// Indexes other items, at a cost proportional to their differences from the previous ones.
    pub fn update(&mut self, items: &AssignmentItems) {
        let previous = std::mem::replace(&mut self.items, items.clone());
        for (old, new) in differences(&previous, items) {
            old.and_then(endpoint_entry).iter().for_each(|entry| _ = self.endpoints.remove(entry));
            old.into_iter().flat_map(port_entries).for_each(|entry| _ = self.listen_ports.remove(&entry));
            self.endpoints.extend(new.and_then(endpoint_entry));
            self.listen_ports.extend(new.into_iter().flat_map(port_entries));
        }
    }

    /// Returns the tasks of a service that have an endpoint on a network, ordered.
    pub fn tasks(&self, network: NetworkId, service: ServiceId) -> impl Iterator<Item = TaskId> {
        let entry = |bits| (network, service, TaskId::from_bits(bits));
        self.endpoints.range(entry(0)..=entry(u128::MAX)).map(|(.., task)| *task)
    }

    /// Returns the ports that routes need, ordered.
    pub fn listen_ports(&self) -> Vec<u16> {
        let first_from = |port| Some(self.listen_ports.range((port, ServiceId::from_bits(0))..).next()?.0);
        std::iter::successors(first_from(0), |port: &u16| first_from(port.checked_add(1)?)).collect()
    }
}

fn endpoint_entry(item: &AssignmentItem) -> Option<(NetworkId, ServiceId, TaskId)> {
    let AssignmentItem::Endpoint(endpoint) = item else { return None };
    Some((endpoint.network, endpoint.service, endpoint.task))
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
