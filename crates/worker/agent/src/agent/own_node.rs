//! What the assignments say about the agent's own node.

use tokio::sync::watch;
use wire::assignment::{AssignmentItem, ItemKey};

use super::Agent;

impl Agent {
    /// Returns a watch that is `true` once the managers have stored a description of this node.
    pub fn is_registered(&self) -> watch::Receiver<bool> {
        self.is_registered.subscribe()
    }

    pub(super) fn apply_own_node(&self) {
        if let Some(AssignmentItem::Node(node)) = self.state.items.get(&ItemKey::Node(self.config.node)) {
            self.runtime.set_confined(node.data_path.is_confined);
            self.runtime.set_bound_volumes(node.bound_volumes.clone());
            self.runtime.set_max_pauses(node.max_pause_ms.clone());
            self.runtime.set_project_sources(node.project_sources.clone(), node.accepted_conflicts.clone());
            // One change stores the address and the description.
            self.is_registered.send_replace(node.address.is_some());
        }
    }
}
