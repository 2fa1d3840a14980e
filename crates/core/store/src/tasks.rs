//! The table of tasks, clustered by service.
//!
//! Tasks in neighbouring slots share a block. Reading a service therefore reads memory mostly sequentially, and
//! writing a task copies its block and the path to it.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;

use model::{ServiceId, Task, TaskId};

use crate::table::{Map, RowDifference, Set, Table};

/// The number of slots per block.
const SLOTS_PER_BLOCK: u32 = 32;
/// The number of blocks for a service's tasks without slots, which are partitioned by the first bits of their ids.
const SLOTLESS_BLOCKS: u32 = 256;

/// All tasks, ordered by service, slot and id.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Tasks {
    blocks: Table<BlockKey, Block>,
    slots: Map<TaskId, (ServiceId, u32)>,
    /// Blocks with pending tasks.
    pending: Set<BlockKey>,
}

/// The position of a task in the table, by which it is found without a lookup of its id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskKey {
    service: ServiceId,
    slot: u32,
    id: TaskId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct BlockKey {
    service: ServiceId,
    number: u32,
}

#[derive(Debug, Clone, Default, PartialEq)]
struct Block {
    /// Ordered by slot and id.
    tasks: Vec<Arc<Task>>,
    pending_count: u32,
}

impl TaskKey {
    /// Returns the key of a task.
    pub fn of(task: &Task) -> Self {
        Self { service: task.service, slot: task.slot, id: task.id }
    }

    fn block(&self) -> BlockKey {
        let number = match self.slot.checked_sub(1) {
            Some(before) => SLOTLESS_BLOCKS + before / SLOTS_PER_BLOCK,
            None => (self.id.bits() >> (u128::BITS - SLOTLESS_BLOCKS.ilog2())) as u32,
        };
        BlockKey { service: self.service, number }
    }
}

impl Block {
    /// Returns the index of a task, or the index at which it has to be inserted.
    fn find(&self, key: &TaskKey) -> Result<usize, usize> {
        let order = |task: &Arc<Task>| (task.slot, task.id);
        let target = (key.slot, key.id);
        if self.tasks.last().is_none_or(|last| order(last) < target) {
            return Err(self.tasks.len());
        }
        // If every slot has exactly one task, the index follows from the slot number.
        let expected_index = (key.slot.saturating_sub(1) % SLOTS_PER_BLOCK) as usize;
        if self.tasks.get(expected_index).is_some_and(|task| order(task) == target) {
            return Ok(expected_index);
        }
        self.tasks.binary_search_by_key(&target, order)
    }

    fn update_pending_count(&mut self, before: bool, after: bool) {
        self.pending_count = self.pending_count + u32::from(after) - u32::from(before);
    }
}

impl Tasks {
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(crate) fn get(&self, id: TaskId) -> Option<&Arc<Task>> {
        let (service, slot) = *self.slots.get(&id)?;
        self.get_by_key(&TaskKey { service, slot, id })
    }

    /// Returns the stored task with the id of this one, which usually has the same position.
    pub(crate) fn get_stored(&self, task: &Task) -> Option<&Arc<Task>> {
        self.get_by_key(&TaskKey::of(task)).or_else(|| self.get(task.id))
    }

    pub(crate) fn get_by_key(&self, key: &TaskKey) -> Option<&Arc<Task>> {
        let block = self.blocks.get(&key.block())?;
        block.find(key).ok().map(|at| &block.tasks[at])
    }

    /// Writes a task and returns the previous one.
    pub(crate) fn insert(&mut self, task: Arc<Task>) -> Option<Arc<Task>> {
        let key = TaskKey::of(&task);
        let is_pending_now = task.is_pending();
        let (before, is_new) = self.change_block(key.block(), |block| match block.find(&key) {
            Ok(at) => {
                let before = mem::replace(&mut block.tasks[at], task);
                block.update_pending_count(before.is_pending(), is_pending_now);
                (Some(before), false)
            }
            Err(at) => {
                block.tasks.insert(at, task);
                block.update_pending_count(false, is_pending_now);
                (None, true)
            }
        });
        if !is_new {
            return before;
        }
        let (service, slot) = self.slots.insert(key.id, (key.service, key.slot))?;
        self.remove_by_key(&TaskKey { service, slot, id: key.id })
    }

    pub(crate) fn remove(&mut self, id: TaskId) -> Option<Arc<Task>> {
        let (service, slot) = self.slots.remove(&id)?;
        self.remove_by_key(&TaskKey { service, slot, id })
    }

    /// Inserts tasks, preferably ordered by service and slot. If one of them already exists, returns the first such
    /// task and leaves the tables inconsistent.
    pub(crate) fn add(&mut self, tasks: impl IntoIterator<Item = Arc<Task>>) -> Result<(), TaskId> {
        let mut locations: Vec<(TaskId, usize, (ServiceId, u32))> = Vec::new();
        let mut tasks = tasks.into_iter().map(|task| (TaskKey::of(&task), task)).peekable();
        while let Some((first, _)) = tasks.peek() {
            let number = first.block();
            self.change_block(number, |block| {
                while let Some((key, task)) = tasks.next_if(|(key, _)| key.block() == number) {
                    locations.push((key.id, locations.len(), (key.service, key.slot)));
                    block.update_pending_count(false, task.is_pending());
                    let (Ok(at) | Err(at)) = block.find(&key);
                    block.tasks.insert(at, task);
                }
            });
        }
        // Insertion in key order is faster.
        locations.sort_unstable_by_key(|(id, at, _)| (*id, *at));
        let existing = |(id, at, location)| self.slots.insert(id, location).map(|_| (at, id));
        locations.into_iter().filter_map(existing).min().map_or(Ok(()), |(_, id)| Err(id))
    }

    /// Changes tasks in place, copying only those that are shared. Tasks that no longer exist are skipped; service
    /// and slot must stay the same.
    pub(crate) fn change<T>(
        &mut self,
        changes: impl IntoIterator<Item = (TaskKey, T)>,
        mut change: impl FnMut(&mut Task, T),
    ) {
        let mut changes = changes.into_iter().peekable();
        while let Some((first, _)) = changes.peek() {
            let number = first.block();
            self.change_block(number, |block| {
                while let Some((key, update)) = changes.next_if(|(key, _)| key.block() == number) {
                    let Ok(at) = block.find(&key) else { continue };
                    let task = Arc::make_mut(&mut block.tasks[at]);
                    let before = task.is_pending();
                    change(task, update);
                    let after = task.is_pending();
                    block.update_pending_count(before, after);
                }
            });
        }
    }

    fn remove_by_key(&mut self, key: &TaskKey) -> Option<Arc<Task>> {
        self.change_block(key.block(), |block| {
            let task = block.tasks.remove(block.find(key).ok()?);
            block.update_pending_count(task.is_pending(), false);
            Some(task)
        })
    }

    /// Modifies a block, creating it if it does not exist and removing it if it becomes empty.
    fn change_block<R>(&mut self, key: BlockKey, change: impl FnOnce(&mut Block) -> R) -> R {
        let block = Arc::make_mut(self.blocks.get_or_default(key));
        let was_pending = block.pending_count > 0;
        let result = change(block);
        let (is_pending, is_empty) = (block.pending_count > 0, block.tasks.is_empty());
        match (was_pending, is_pending) {
            (false, true) => self.pending.insert(key),
            (true, false) => _ = self.pending.remove(&key),
            (false, false) | (true, true) => {}
        }
        if is_empty {
            self.blocks.remove(&key);
        }
        result
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.blocks.rows().flat_map(|block| &block.tasks)
    }

    pub(crate) fn of_service(&self, service: ServiceId) -> impl Iterator<Item = &Arc<Task>> {
        let at = |number| BlockKey { service, number };
        self.blocks.range(at(0)..=at(u32::MAX)).flat_map(|block| &block.tasks)
    }

    pub(crate) fn of_slot(&self, service: ServiceId, slot: u32) -> impl Iterator<Item = &Arc<Task>> {
        let at = |bits| TaskKey { service, slot, id: TaskId::from_bits(bits) }.block();
        let blocks = self.blocks.range(at(0)..=at(u128::MAX)).map(|block| &block.tasks);
        blocks.flat_map(move |tasks| {
            let from = tasks.partition_point(|task| task.slot < slot);
            tasks[from..].iter().take_while(move |task| task.slot == slot)
        })
    }

    /// Returns the pending tasks, ordered by spec and slot.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &Arc<Task>> {
        let blocks = self.pending.iter().filter_map(|key| self.blocks.get(key));
        let mut tasks: Vec<&Arc<Task>> =
            blocks.flat_map(|block| &block.tasks).filter(|task| task.is_pending()).collect();
        tasks.sort_by_key(|task| task.template_id());
        tasks.into_iter()
    }

    pub(crate) fn pending_count(&self) -> usize {
        let blocks = self.pending.iter().filter_map(|key| self.blocks.get(key));
        blocks.map(|block| block.pending_count as usize).sum()
    }

    /// Returns the tasks that differ, ordered by service and slot, without visiting shared blocks. A task that moved
    /// to another slot is returned at its old position.
    pub(crate) fn differences<'a>(&'a self, after: &'a Self) -> Vec<RowDifference<'a, Task>> {
        let mut found = Vec::new();
        for difference in self.blocks.differences(&after.blocks) {
            match difference {
                RowDifference::Added(block) => found.extend(block.tasks.iter().map(RowDifference::Added)),
                RowDifference::Removed(block) => found.extend(block.tasks.iter().map(RowDifference::Removed)),
                RowDifference::Changed { before, after } => {
                    diff_blocks(&before.tasks, &after.tasks, &mut found)
                }
            }
        }
        self.merge_moved(after, found)
    }

    /// Merges the two differences of a task that moved to another slot into one.
    fn merge_moved<'a>(
        &self,
        after: &'a Self,
        mut found: Vec<RowDifference<'a, Task>>,
    ) -> Vec<RowDifference<'a, Task>> {
        let mut moved_ids = BTreeSet::new();
        for difference in &mut found {
            if let RowDifference::Removed(before) = *difference
                && let Some(after) = after.get(before.id)
            {
                moved_ids.insert(before.id);
                *difference = RowDifference::Changed { before, after };
            }
        }
        if !moved_ids.is_empty() {
            found.retain(|difference| !matches!(difference, RowDifference::Added(task) if moved_ids.contains(&task.id)));
        }
        found
    }
}

/// Merges two ordered blocks into their differences.
fn diff_blocks<'a>(
    before: &'a [Arc<Task>],
    after: &'a [Arc<Task>],
    found: &mut Vec<RowDifference<'a, Task>>,
) {
    let (mut old_tasks, mut new_tasks) = (before.iter().peekable(), after.iter().peekable());
    loop {
        let order = match (old_tasks.peek(), new_tasks.peek()) {
            (None, None) => return,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(old), Some(new)) if Arc::ptr_eq(old, new) => Ordering::Equal,
            (Some(old), Some(new)) => (old.slot, old.id).cmp(&(new.slot, new.id)),
        };
        match order {
            Ordering::Less => found.extend(old_tasks.next().map(RowDifference::Removed)),
            Ordering::Greater => found.extend(new_tasks.next().map(RowDifference::Added)),
            Ordering::Equal => {
                let changed = old_tasks.next().zip(new_tasks.next()).filter(|(old, new)| old != new);
                found.extend(changed.map(|(before, after)| RowDifference::Changed { before, after }));
            }
        }
    }
}
