//! An index of backends by task, which keeps none of them alive.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crate::PoolMember;

#[derive(Debug, Default)]
pub(crate) struct MemberIndex {
    tasks: BTreeMap<String, Vec<Weak<PoolMember>>>,
    /// As many as there were tasks at the last pruning, so that the cost per insertion is constant on average.
    insertions_until_pruning: usize,
}

impl MemberIndex {
    pub(crate) fn insert(&mut self, member: &Arc<PoolMember>) {
        self.tasks.entry(member.backend.task.clone()).or_default().push(Arc::downgrade(member));
        match self.insertions_until_pruning {
            0 => self.prune(),
            _ => self.insertions_until_pruning -= 1,
        }
    }

    /// Removes the backends that nobody references.
    pub(crate) fn prune(&mut self) {
        self.tasks.retain(|_, members| {
            members.retain(|member| member.strong_count() > 0);
            !members.is_empty()
        });
        self.insertions_until_pruning = self.tasks.len();
    }

    pub(crate) fn of_task(&self, task: &str) -> impl Iterator<Item = Arc<PoolMember>> {
        self.tasks.get(task).into_iter().flatten().filter_map(Weak::upgrade)
    }

    /// Returns all backends, also those that are draining.
    pub(crate) fn all(&self) -> impl Iterator<Item = Arc<PoolMember>> {
        self.tasks.values().flatten().filter_map(Weak::upgrade)
    }

    /// Returns one backend of each task that is in the table.
    pub(crate) fn one_per_task(&self) -> impl Iterator<Item = Arc<PoolMember>> {
        let tasks = self.tasks.values();
        tasks.filter_map(|members| {
            members.iter().filter_map(Weak::upgrade).find(|member| !member.is_draining())
        })
    }
}
