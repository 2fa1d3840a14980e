//! The order in which pending tasks get addresses and the resources of nodes.

use std::sync::Arc;

use model::{Task, TaskState};

use crate::View;

/// The priority of a pending task, highest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Its predecessor has ended, and passes its place on.
    PredecessorEnded,
    /// Its predecessor is stopping, and will pass its place on.
    PredecessorStopping,
    /// One task of a service that has none on a node.
    FirstReplica,
    /// Its predecessor keeps running, or has no place to pass on.
    Replacement,
    /// Its slot has never had a place.
    AdditionalReplica,
}

impl View {
    /// Returns the task that has last had a node in the slot of a pending task. The reaper keeps it.
    pub fn predecessor(&self, pending: &Task) -> Option<&Arc<Task>> {
        let placed = self.tasks_in_slot_of(pending).filter(|old| {
            old.node.is_some()
                && old.status.state >= TaskState::Assigned
                && old.desired_state < TaskState::Remove
        });
        let is_up = |old: &Task| old.node.is_some_and(|node| self.is_node_up(node));
        placed.max_by_key(|old| {
            (old.is_live(), old.is_stopping() && is_up(old), old.meta.updated_at, old.meta.created_at)
        })
    }

    /// Returns the pending task whose [predecessor](Self::predecessor) this one is.
    pub fn pending_successor(&self, old: &Task) -> Option<&Arc<Task>> {
        let pending = self.tasks_in_slot_of(old).find(|task| task.is_pending())?;
        self.predecessor(pending).is_some_and(|predecessor| predecessor.id == old.id).then_some(pending)
    }

    /// Returns the priorities of the pending tasks of one spec. `passes_on` says whether a task can get the place of its
    /// predecessor, which is the second argument.
    pub fn priorities(
        &self,
        pending: &[&Arc<Task>],
        mut passes_on: impl FnMut(&Task, &Task) -> bool,
    ) -> Vec<Priority> {
        let priority = |task: &&Arc<Task>| match self.predecessor(task) {
            None => Priority::AdditionalReplica,
            Some(old) if old.is_live() || !passes_on(task, old) => Priority::Replacement,
            Some(old) if old.is_stopping() => Priority::PredecessorStopping,
            Some(_) => Priority::PredecessorEnded,
        };
        let mut priorities: Vec<Priority> = pending.iter().map(priority).collect();
        if pending.first().is_some_and(|task| self.nodes_of_service(task.service).next().is_none())
            && let Some(highest) = priorities.iter_mut().min()
        {
            *highest = Priority::FirstReplica.min(*highest);
        }
        priorities
    }

    /// Returns the tasks with the same slot and run. The slot of a global service is its node.
    fn tasks_in_slot_of<'a>(&'a self, task: &Task) -> impl Iterator<Item = &'a Arc<Task>> + use<'a> {
        let Task { service, slot, run, .. } = *task;
        let is_global = || self.service(service).is_some_and(|service| !service.spec.mode.has_slots());
        let node = task.node.filter(|_| slot == 0 && is_global());
        let on_node = node.into_iter().flat_map(|node| self.tasks_on_node(node));
        let in_slot = node.is_none().then(|| self.tasks_of_slot(service, slot)).into_iter().flatten();
        on_node.chain(in_slot).filter(move |other| (other.service, other.run) == (service, run))
    }
}
