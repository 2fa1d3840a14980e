//! The directories of `RUN --mount=type=cache`, which outlive builds.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use archive::Root;
use image::Digest;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

use crate::Error;
use crate::build::run_blocking;
use crate::mount_history::MountHistory;

/// The disk usage of a cache mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CacheMountUsage {
    pub id: String,
    pub size_bytes: u64,
    /// The time of the last use, in milliseconds since 1970.
    pub used_ms: u64,
    pub is_in_use: bool,
}

/// The directories of one host.
#[derive(Debug)]
pub(crate) struct CacheDirectories {
    root: PathBuf,
    locks: Mutex<HashMap<PathBuf, Arc<RwLock<()>>>>,
    history: Mutex<MountHistory>,
}

/// A directory that a step uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CacheDirectory {
    pub(crate) path: PathBuf,
    pub(crate) sharing: Sharing,
}

/// Whether several steps can use a directory at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sharing {
    Shared,
    Exclusive,
}

/// Keeps a directory from being removed, and from other steps if it is exclusive.
#[derive(Debug)]
pub(crate) enum CacheLock {
    Shared { _guard: OwnedRwLockReadGuard<()> },
    Exclusive { _guard: OwnedRwLockWriteGuard<()> },
}

impl CacheDirectories {
    pub(crate) fn new(root: PathBuf) -> Self {
        Self { root, locks: Mutex::default(), history: Mutex::default() }
    }

    /// Returns the path of the directory with an ID.
    pub(crate) fn path(&self, id: &str) -> PathBuf {
        self.root.join(Digest::of(id.as_bytes()).hex())
    }

    /// Waits for the directories of a step.
    pub(crate) async fn lock(&self, directories: &[CacheDirectory]) -> Vec<CacheLock> {
        // Steps lock in the same order, and each directory once: none waits for another that waits for it.
        let mut ordered: BTreeMap<&Path, CacheDirectory> = BTreeMap::new();
        for directory in directories {
            let entry = ordered.entry(&directory.path).or_insert_with(|| directory.clone());
            if directory.sharing == Sharing::Exclusive {
                entry.sharing = Sharing::Exclusive;
            }
        }
        let mut locks = Vec::new();
        for (path, directory) in ordered {
            let lock = self.lock_of(path);
            locks.push(match directory.sharing {
                Sharing::Shared => CacheLock::Shared { _guard: lock.read_owned().await },
                Sharing::Exclusive => CacheLock::Exclusive { _guard: lock.write_owned().await },
            });
        }
        locks
    }

    /// Moves a complete directory to the path of a locked one, unless another step was faster.
    pub(crate) fn install(&self, content: &Path, path: &Path) -> io::Result<()> {
        if !content.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        fs::create_dir_all(&self.root)?;
        // A rename would replace an empty directory that another step has mounted.
        let _exclusive = self.history();
        if path.exists() { Ok(()) } else { fs::rename(content, path) }
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, MountHistory> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_of(&self, path: &Path) -> Arc<RwLock<()>> {
        let mut locks = self.locks.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(locks.entry(path.to_owned()).or_default())
    }

    /// Removes the directories that no step uses or has used since a time in milliseconds since 1970. Returns their
    /// size. Blocks.
    pub(crate) fn prune(&self, used_ms_min: u64) -> u64 {
        let entries = fs::read_dir(&self.root).into_iter().flatten().flatten();
        entries.filter_map(|entry| self.remove_unused(&entry.path(), used_ms_min)).sum()
    }

    /// Lists the directories. Blocks.
    pub(crate) fn usage(&self) -> Vec<CacheMountUsage> {
        let usage = |entry: fs::DirEntry| {
            let path = entry.path();
            let is_in_use = self.lock_of(&path).try_write().is_err();
            let id = entry.file_name().to_string_lossy().into_owned();
            Some(CacheMountUsage { id, used_ms: used_ms(&path)?, size_bytes: size_bytes(&path), is_in_use })
        };
        fs::read_dir(&self.root).into_iter().flatten().flatten().filter_map(usage).collect()
    }

    /// Removes a directory as soon as no step uses it.
    pub(crate) async fn remove(self: Arc<Self>, path: PathBuf) -> Result<(), Error> {
        let lock = self.lock_of(&path).write_owned().await;
        run_blocking(move || self.remove_locked(&path, lock)).await?.map_err(Error::CacheMount)
    }

    fn remove_unused(&self, path: &Path, used_ms_min: u64) -> Option<u64> {
        let lock = self.lock_of(path).try_write_owned().ok()?;
        if used_ms(path)? >= used_ms_min {
            return None;
        }
        let size = size_bytes(path);
        if let Err(error) = self.remove_locked(path, lock) {
            tracing::warn!(path = %path.display(), %error, "cannot remove a cache directory of builds");
            return None;
        }
        Some(size)
    }

    fn remove_locked(&self, path: &Path, _lock: OwnedRwLockWriteGuard<()>) -> io::Result<()> {
        self.history().forget(path);
        if path.exists() { fs::remove_dir_all(path) } else { Ok(()) }
    }
}

/// Sets the time by which a directory is pruned.
pub(crate) fn record_use(path: &Path) -> io::Result<()> {
    File::open(path)?.set_modified(SystemTime::now())
}

fn used_ms(path: &Path) -> Option<u64> {
    let used = fs::metadata(path).ok()?.modified().ok()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    used.as_millis().try_into().ok()
}

fn size_bytes(path: &Path) -> u64 {
    Root::open(path).and_then(|root| root.size_bytes(Path::new("/"))).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn directory(caches: &CacheDirectories, id: &str, sharing: Sharing) -> CacheDirectory {
        CacheDirectory { path: caches.path(id), sharing }
    }

    #[tokio::test]
    async fn directories_in_use_are_not_removed() {
        let root = tempfile::tempdir().unwrap();
        let caches = CacheDirectories::new(root.path().join("caches"));
        let used = directory(&caches, "a", Sharing::Shared);
        let locks = caches.lock(&[used.clone(), used.clone()]).await;
        fs::create_dir_all(&used.path).unwrap();
        fs::write(used.path.join("file"), "12345").unwrap();

        assert_eq!((caches.prune(u64::MAX), used.path.exists()), (0, true));
        drop(locks);
        assert_eq!((caches.prune(1), used.path.exists()), (0, true), "it was used later");
        assert_eq!((caches.prune(u64::MAX), used.path.exists()), (5, false));
    }

    #[tokio::test]
    async fn steps_never_wait_for_each_other() {
        let root = tempfile::tempdir().unwrap();
        let caches = Arc::new(CacheDirectories::new(root.path().to_owned()));
        let (a, b) =
            (directory(&caches, "a", Sharing::Exclusive), directory(&caches, "b", Sharing::Exclusive));
        let step = |order: [CacheDirectory; 3]| {
            let caches = Arc::clone(&caches);
            tokio::spawn(async move {
                for _ in 0..100 {
                    let _locks = caches.lock(&order).await;
                    tokio::task::yield_now().await;
                }
            })
        };

        let steps = [step([a.clone(), b.clone(), a.clone()]), step([b.clone(), a, b])];

        for step in steps {
            tokio::time::timeout(Duration::from_secs(30), step).await.unwrap().unwrap();
        }
    }
}
