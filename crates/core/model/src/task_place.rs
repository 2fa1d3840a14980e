//! The place of a task: its addresses, and its share of the resources of a node.

use crate::{Task, TaskState};

impl Task {
    /// Returns `true` if the task waits for addresses, for a node, or to have its preassigned node confirmed.
    pub fn is_pending(&self) -> bool {
        (self.node.is_none() || self.status.state < TaskState::Assigned) && !self.desired_state.is_stop()
    }

    /// Returns `true` if the task is pending because no place was found for it.
    pub fn is_unschedulable(&self) -> bool {
        self.is_pending() && !self.status.err.is_empty()
    }

    /// Returns `true` if the task has ended, unless it did during its restart delay. It then keeps its place until the end
    /// of the delay, when its replacement is created.
    pub fn has_released_place(&self) -> bool {
        self.status.state.is_terminal() && self.desired_state != TaskState::Ready
    }
}
