//! The nodes and managers in the assignments.

use std::collections::{BTreeMap, BTreeSet};

use model::NodeId;
use wire::assignment::{Assignment, AssignmentItem, AssignmentItems, ItemKey};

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

/// Applies an assignment to the ids of all nodes.
pub(crate) fn update_node_ids(nodes: &mut BTreeSet<String>, assignment: &Assignment) {
    let node_id = |key: ItemKey| if let ItemKey::Node(id) = key { Some(id.to_string()) } else { None };
    if assignment.sequence == 0 {
        nodes.clear();
    }
    for id in assignment.removed.iter().copied().filter_map(node_id) {
        nodes.remove(&id);
    }
    nodes.extend(assignment.put.iter().map(AssignmentItem::key).filter_map(node_id));
}
