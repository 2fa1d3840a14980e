//! Holds the starts of containers while the writers of their volumes are frozen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

use crate::table::ContainerEntry;

/// A lock for each volume. They are taken in the order of their names.
#[derive(Default)]
pub(crate) struct StartGate(Mutex<BTreeMap<String, Weak<RwLock<()>>>>);

impl StartGate {
    /// Waits until a container may start. The result is kept until it runs.
    pub(crate) async fn admit(&self, entry: &ContainerEntry) -> Vec<OwnedRwLockReadGuard<()>> {
        let names =
            entry.record().mounts.iter().filter_map(|it| it.volume_name().map(str::to_owned)).collect();
        let mut guards = Vec::new();
        for lock in self.locks(names) {
            guards.push(lock.read_owned().await);
        }
        guards
    }

    /// Waits for the starts that are in progress, and holds others until the result is dropped.
    pub(crate) async fn hold(&self, volumes: &[String]) -> Vec<OwnedRwLockWriteGuard<()>> {
        let (locks, mut guards) = (self.locks(volumes.iter().cloned().collect()), Vec::new());
        for lock in locks {
            guards.push(lock.write_owned().await);
        }
        guards
    }

    fn locks(&self, volumes: BTreeSet<String>) -> Vec<Arc<RwLock<()>>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        locks.retain(|_, lock| lock.strong_count() > 0);
        let find = |name: String| {
            let lock = locks.get(&name).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(name, Arc::downgrade(&lock));
            lock
        };
        volumes.into_iter().map(find).collect()
    }
}
