//! Holds the starts of containers while the writers of their volumes are frozen.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

use crate::table::ContainerEntry;

/// A lock for each volume and host directory. They are taken in the order of their names.
#[derive(Default)]
pub(crate) struct StartGate(Mutex<BTreeMap<String, Weak<RwLock<()>>>>);

impl StartGate {
    /// Waits until a container may start. The result is kept until it runs.
    pub(crate) async fn admit(&self, entry: &ContainerEntry) -> Vec<OwnedRwLockReadGuard<()>> {
        let mut names = BTreeSet::new();
        for mount in &entry.record().mounts {
            names.extend(mount.volume_name().map(str::to_owned));
            let directories = mount.bind_path().into_iter().flat_map(|path| Path::new(path).ancestors());
            names.extend(directories.map(|path| path.display().to_string()));
        }
        self.admit_user_of(names).await
    }

    async fn admit_user_of(&self, names: BTreeSet<String>) -> Vec<OwnedRwLockReadGuard<()>> {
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

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Waker};

    use super::*;

    fn is_ready(future: Pin<&mut impl Future>) -> bool {
        future.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[tokio::test]
    async fn freeze_waits_for_starts_and_holds_those_of_its_volumes() {
        let (gate, frozen) = (StartGate::default(), ["a".to_owned(), "b".to_owned()]);
        let start = |name: &'static str| gate.admit_user_of([name.to_owned()].into());
        let starting = start("b").await;
        let mut hold = pin!(gate.hold(&frozen));
        assert!(!is_ready(hold.as_mut()));
        drop(starting);
        let held = hold.await;

        let mut waiting = pin!(start("b"));
        assert!(!is_ready(waiting.as_mut()));
        assert!(is_ready(pin!(start("c"))));
        drop(held);
        assert!(is_ready(waiting));
    }
}
