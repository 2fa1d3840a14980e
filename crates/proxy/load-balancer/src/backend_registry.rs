//! The registry of backends that are in the table or still have something in flight, by task. It tells when a task is
//! drained and can be stopped.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::Notify;

use crate::Backend;
use crate::backend::PoolMember;

/// The backends of all ports, by the id of their task.
#[derive(Debug, Default)]
pub struct BackendRegistry {
    tasks: Mutex<BTreeMap<String, Vec<Weak<PoolMember>>>>,
    /// The number of tasks at which unused entries are removed again.
    prune_threshold: AtomicUsize,
    ended: Arc<Notify>,
}

impl BackendRegistry {
    /// Creates and registers the runtime state of a backend that was added to the table.
    pub fn register(&self, backend: Backend) -> Arc<PoolMember> {
        let member = Arc::new(PoolMember::new(backend, self.ended.clone()));
        let task = member.backend.task.clone();
        let count = self.with_tasks(|tasks| {
            tasks.entry(task).or_default().push(Arc::downgrade(&member));
            tasks.len()
        });
        // The threshold doubles, so that the cost per task is constant on average.
        if count > self.prune_threshold.load(Ordering::Relaxed) {
            self.prune();
        }
        member
    }

    /// Removes the backends that nobody references.
    pub fn prune(&self) {
        self.with_tasks(|tasks| {
            tasks.retain(|_, members| {
                members.retain(|member| member.strong_count() > 0);
                !members.is_empty()
            });
            self.prune_threshold.store(2 * tasks.len(), Ordering::Relaxed);
        });
    }

    /// Returns the number of connections, requests and flows in flight to a task.
    pub fn in_flight(&self, task: &str) -> usize {
        self.with_tasks(|tasks| {
            let members = tasks.get(task).into_iter().flatten();
            members.filter_map(Weak::upgrade).map(|member| member.active()).sum()
        })
    }

    /// Records that the nodes of draining tasks are down.
    pub fn mark_lost(&self, lost_tasks: &[String]) {
        self.with_tasks(|tasks| {
            let members = lost_tasks.iter().filter_map(|task| tasks.get(task)).flatten();
            members.filter_map(Weak::upgrade).for_each(|member| member.mark_lost());
        });
    }

    /// Waits until nothing is in flight to a draining task. Returns what is left after `deadline`.
    pub async fn drained(&self, task: &str, deadline: Duration) -> usize {
        let drained = async {
            loop {
                let ended = self.ended.notified();
                tokio::pin!(ended);
                // Registered before the check, or a notification between the two would be lost.
                ended.as_mut().enable();
                if self.in_flight(task) == 0 {
                    return;
                }
                ended.await;
            }
        };
        match tokio::time::timeout(deadline, drained).await {
            Ok(()) => 0,
            Err(_) => self.in_flight(task),
        }
    }

    fn with_tasks<T>(&self, operation: impl FnOnce(&mut BTreeMap<String, Vec<Weak<PoolMember>>>) -> T) -> T {
        // Each step leaves the map consistent.
        operation(&mut self.tasks.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
