//! The nodes and managers in the assignments.

use std::collections::BTreeMap;

use model::NodeId;
use wire::assignment::{AssignmentItem, AssignmentItems};

pub(crate) struct KnownNodes {
    pub count: usize,
    pub managers: BTreeMap<NodeId, String>,
    /// The addresses at which to look for a manager, the preferred ones first.
    pub addresses: Vec<String>,
}

impl KnownNodes {
    pub fn of(items: &AssignmentItems, preferred: &[String]) -> Self {
        let mut known = Self { count: 0, managers: BTreeMap::new(), addresses: preferred.to_vec() };
        for item in items.values() {
            let AssignmentItem::Node(node) = item else { continue };
            known.count += 1;
            let Some(address) = &node.manager_address else { continue };
            known.managers.insert(node.id, address.clone());
            if !known.addresses.contains(address) {
                known.addresses.push(address.clone());
            }
        }
        known
    }
}
