//! The tasks that a node with disk pressure still accepts.

use std::collections::BTreeSet;

use model::{NodeId, ServiceId, Task};
use store::View;

/// The places of a service with a stopped task on a node with disk pressure. Without another node, their replacements go
/// there nevertheless: an update or a restart must not end a service that could still run.
#[derive(Default)]
pub(crate) struct Replacements {
    slots: BTreeSet<u32>,
    nodes: BTreeSet<NodeId>,
}

impl Replacements {
    /// Returns `None` if the service has no such places. `nodes` are those with disk pressure.
    pub(crate) fn find(view: &View, service: ServiceId, nodes: &BTreeSet<NodeId>) -> Option<Self> {
        if nodes.is_empty() {
            return None;
        }
        let mut found = Self::default();
        for task in view.tasks_of_service(service).filter(|task| task.desired_state.is_stop()) {
            if let Some(node) = task.node.filter(|node| nodes.contains(node)) {
                found.slots.insert(task.slot);
                found.nodes.insert(node);
            }
        }
        (!found.nodes.is_empty()).then_some(found)
    }

    pub(crate) fn contains(&self, pending: &Task) -> bool {
        pending.node.map_or(self.slots.contains(&pending.slot), |node| self.nodes.contains(&node))
    }
}
