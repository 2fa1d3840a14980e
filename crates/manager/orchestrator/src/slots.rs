//! The tasks of a service by slot, updated while a plan is made.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{NodeId, RunNumber, Service, SpecVersion, StopCause, Task, TaskId, TaskState, Timestamp};
use store::{Draft, View};

use crate::scope::Scope;

/// The key of a slot, in which a service has one task at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SlotKey {
    /// The slot number of a replicated service.
    Slot(u32),
    /// The node of a global service.
    Node(NodeId),
}

/// The slots of a service. Tasks with the desired state `Remove` are not included.
#[derive(Debug)]
pub(crate) struct Slots {
    /// Set if slots have numbers; otherwise each node is a slot.
    has_slot_numbers: bool,
    slots: BTreeMap<SlotKey, Slot>,
}

/// All existing tasks of a slot, including ended ones.
#[derive(Debug, Default)]
pub(crate) struct Slot {
    newest_first: Vec<Arc<Task>>,
}

impl Slots {
    pub(crate) fn of(view: &View, service: &Service, scope: Scope<'_>) -> Self {
        Self::from_tasks(service, scope.tasks(view, service.id))
    }

    /// Returns the slots with the tasks of one run of a scheduled job.
    pub(crate) fn of_run(view: &View, service: &Service, run: RunNumber) -> Self {
        Self::from_tasks(service, view.tasks_of_service(service.id).filter(|task| task.run == Some(run)))
    }

    fn from_tasks<'a>(service: &Service, tasks: impl Iterator<Item = &'a Arc<Task>>) -> Self {
        let mut slots = Self { has_slot_numbers: service.spec.mode.has_slots(), slots: BTreeMap::new() };
        for task in tasks.filter(|task| task.desired_state < TaskState::Remove) {
            slots.slots.entry(slots.key_of(task)).or_default().newest_first.push(Arc::clone(task));
        }
        for slot in slots.slots.values_mut() {
            slot.newest_first.sort_by_key(|task| std::cmp::Reverse(age_order(task)));
        }
        slots
    }

    /// Returns the slot of a task.
    pub(crate) fn key_of(&self, task: &Task) -> SlotKey {
        match task.node {
            Some(node) if !self.has_slot_numbers => SlotKey::Node(node),
            Some(_) | None => SlotKey::Slot(task.slot),
        }
    }

    pub(crate) fn keys(&self) -> Vec<SlotKey> {
        self.slots.keys().copied().collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (SlotKey, &Slot)> {
        self.slots.iter().map(|(key, slot)| (*key, slot))
    }

    pub(crate) fn get(&self, key: SlotKey) -> Option<&Slot> {
        self.slots.get(&key)
    }

    /// Changes a task.
    pub(crate) fn edit(&mut self, draft: &mut Draft, task: &Task, edit: impl FnOnce(&mut Task)) {
        let Some(slot) = self.slots.get_mut(&self.key_of(task)) else { return };
        let Some(existing) = slot.newest_first.iter_mut().find(|existing| existing.id == task.id) else {
            return;
        };
        edit(Arc::make_mut(existing));
        draft.put(Arc::clone(existing));
    }

    /// Adds a new task.
    pub(crate) fn add(&mut self, draft: &mut Draft, task: Task) {
        let task = Arc::new(task);
        let slot = self.slots.entry(self.key_of(&task)).or_default();
        slot.newest_first.insert(0, Arc::clone(&task));
        draft.put(task);
    }

    /// Excludes a slot from the rest of the plan.
    pub(crate) fn exclude(&mut self, key: SlotKey) {
        self.slots.remove(&key);
    }

    /// Marks all tasks of a slot for removal.
    pub(crate) fn remove(&mut self, draft: &mut Draft, key: SlotKey) {
        let Some(slot) = self.slots.remove(&key) else { return };
        mark_for_removal(draft, slot.newest_first, StopCause::User);
    }

    /// Marks one task for removal, which takes it out of the history of its slot.
    pub(crate) fn remove_task(&mut self, draft: &mut Draft, task: &Task) {
        let Some(slot) = self.slots.get_mut(&self.key_of(task)) else { return };
        mark_for_removal(
            draft,
            slot.newest_first.extract_if(.., |other| other.id == task.id),
            StopCause::Cluster,
        );
        if slot.newest_first.is_empty() {
            self.slots.remove(&self.key_of(task));
        }
    }

    /// Sets the node of a slot's newest task, which the scheduler has to confirm, and returns the id of the task.
    pub(crate) fn preassign(&mut self, draft: &mut Draft, key: SlotKey, node: NodeId) -> Option<TaskId> {
        let task = self.slots.get_mut(&key)?.newest_first.first_mut()?;
        Arc::make_mut(task).node = Some(node);
        draft.put(Arc::clone(task));
        Some(task.id)
    }

    /// Marks all tasks of other versions for removal.
    pub(crate) fn remove_others(&mut self, draft: &mut Draft, version: SpecVersion) {
        self.slots.retain(|_, slot| {
            mark_for_removal(
                draft,
                slot.newest_first.extract_if(.., |task| task.spec_version != version),
                StopCause::User,
            );
            !slot.newest_first.is_empty()
        });
    }
}

fn mark_for_removal(draft: &mut Draft, tasks: impl IntoIterator<Item = Arc<Task>>, cause: StopCause) {
    for mut task in tasks {
        Arc::make_mut(&mut task).request_stop(TaskState::Remove, cause);
        draft.put(task);
    }
}

impl Slot {
    pub(crate) fn tasks(&self) -> &[Arc<Task>] {
        &self.newest_first
    }

    pub(crate) fn newest(&self) -> Option<&Arc<Task>> {
        self.newest_first.first()
    }

    /// Returns the tasks that should run, including those that ended and were not handled yet.
    pub(crate) fn desired_tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.newest_first.iter().filter(|task| !task.desired_state.is_stop() && !task.is_completed())
    }

    /// Returns `true` if the program of a task has exited with 0.
    pub(crate) fn has_completed(&self) -> bool {
        self.newest_first.iter().any(|task| task.status.state == TaskState::Complete)
    }

    /// Returns the previous tasks of the slot, newest first.
    pub(crate) fn before(&self, id: TaskId) -> &[Arc<Task>] {
        let at = self.newest_first.iter().position(|task| task.id == id);
        at.map_or(&[], |at| &self.newest_first[at + 1..])
    }

    /// Returns the newest tasks up to the first one of another version.
    pub(crate) fn newest_of(&self, version: SpecVersion) -> impl Iterator<Item = &Arc<Task>> {
        self.newest_first.iter().take_while(move |task| task.spec_version == version)
    }
}

/// Orders the tasks of a slot by age. Of tasks with the same creation time, the one that should run or has ended by itself is the
/// newer one: an update may stop a restart in the pass that has created it.
pub fn age_order(task: &Task) -> (Timestamp, bool, bool, TaskId) {
    (task.meta.created_at, !task.desired_state.is_stop(), task.status.state.is_unrequested_end(), task.id)
}
