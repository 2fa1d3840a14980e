//! The part of a network state that a change of services replaces. Pure.

use std::collections::BTreeSet;

use model::{NetworkId, NodeId, Protocol, ServiceId};
use wire::assignment::{AssignmentItem, AssignmentItems, ItemKey};

use crate::NetworkState;
use crate::service_index::{ServiceIndex, service_of};

/// Two network states that are restricted to the changed certificates, and to the services whose names, ports, routes or
/// policies differ. They have everything of these services, also what stays, but no peers and no settings of nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceChange {
    pub before: NetworkState,
    pub after: NetworkState,
}

/// An item before and after a change.
pub(crate) type Difference<'a> = [Option<&'a AssignmentItem>; 2];

/// The services and certificates that are replaced as a whole.
#[derive(Default)]
pub(crate) struct Selection {
    pub services: BTreeSet<ServiceId>,
    /// Their keys on both sides.
    keys: BTreeSet<ItemKey>,
}

impl Selection {
    /// Selects what the differences replace. `index` has their later side.
    pub fn of(differences: &[Difference<'_>], index: &ServiceIndex) -> Self {
        let changed = || differences.iter().flatten().flatten().copied();
        let definitions = changed().filter(|item| !matches!(item, AssignmentItem::Endpoint(_)));
        let mut selection =
            Self { services: definitions.filter_map(service_of).collect(), ..Self::default() };
        let current = selection.services.iter().flat_map(|service| index.items(*service));
        let mut keys: BTreeSet<ItemKey> = current.map(AssignmentItem::key).collect();
        keys.extend(changed().filter(|item| selection.contains(item)).map(AssignmentItem::key));
        selection.keys = keys;
        selection
    }

    fn contains(&self, item: &AssignmentItem) -> bool {
        matches!(item, AssignmentItem::Certificate(_))
            || service_of(item).is_some_and(|service| self.services.contains(&service))
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub fn has_tcp_port(&self, port: u16) -> bool {
        self.keys.contains(&ItemKey::Port(port, Protocol::Tcp))
    }

    /// Returns the selected part of one side.
    pub fn state(
        &self,
        own_node: NodeId,
        log_index: u64,
        ingress: NetworkId,
        items: &AssignmentItems,
    ) -> NetworkState {
        let mut networks = BTreeSet::from([ingress]);
        for key in &self.keys {
            if let ItemKey::Endpoint(network, _) | ItemKey::Service(network, _) = key {
                networks.insert(*network);
            }
        }
        let networks = networks.into_iter().filter_map(|id| items.get(&ItemKey::Network(id)));
        let selected = self.keys.iter().filter_map(|key| items.get(key)).filter(|item| self.contains(item));
        let part: AssignmentItems = selected.chain(networks).map(|item| (item.key(), item.clone())).collect();
        NetworkState::from_items(own_node, log_index, &part)
    }
}
