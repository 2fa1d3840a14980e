//! Copies of clients' directories, which the next build updates instead of transferring all files.
//!
//! A build has its copy for itself. If that is in use, the build gets another one instead of waiting, since the targets of
//! bake wait for each other. The table is in memory, so that no copy is trusted after a crash.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::{CacheKind, CacheRecord, Owner, clock};

/// Limits for the copies that no build uses. The least recently used ones are removed first.
const BYTES_MAX: u64 = 5 << 30;
const COPIES_MAX: usize = 100;

/// What is known about the identity of a client's directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ContextKey {
    pub owner: Owner,
    /// Without one, the copy is not kept.
    pub shared_key: String,
    /// Distinguishes projects with one shared key, which buildx derives from the last name of the directory alone.
    pub project: Vec<String>,
    pub directory: String,
}

struct Entry {
    key: ContextKey,
    size_bytes: u64,
    used_ms: u64,
    usage_count: u64,
    version: u64,
    is_in_use: bool,
}

impl Entry {
    fn record(&self, number: u64) -> CacheRecord {
        CacheRecord {
            id: format!("context-{number}"),
            kind: CacheKind::Context,
            description: format!("local source for {}", self.key.directory.escape_debug()),
            size_bytes: self.size_bytes,
            used_ms: Some(self.used_ms),
            usage_count: self.usage_count,
            is_in_use: self.is_in_use,
        }
    }
}

struct Table {
    /// By the names of their directories. A name is not used again, so that a removal needs no lock.
    entries: BTreeMap<u64, Entry>,
    last_number: u64,
}

impl Table {
    /// Returns the copies that exceed the limits.
    fn excess(&self) -> Vec<u64> {
        let mut idle: Vec<_> = self.entries.iter().filter(|(_, entry)| !entry.is_in_use).collect();
        idle.sort_by_key(|(number, entry)| std::cmp::Reverse((entry.used_ms, **number)));
        let (mut count, mut bytes, mut excess) = (0, 0, Vec::new());
        for (number, entry) in idle {
            if count == COPIES_MAX || entry.size_bytes > BYTES_MAX - bytes {
                excess.push(*number);
            } else {
                (count, bytes) = (count + 1, bytes + entry.size_bytes);
            }
        }
        excess
    }
}

pub(crate) struct ContextCache {
    directory: PathBuf,
    table: Mutex<Table>,
    /// A lease may end on any thread.
    runtime: tokio::runtime::Handle,
}

impl ContextCache {
    /// Opens an empty cache. What the directory contains is removed in the background.
    pub fn open(directory: PathBuf) -> Arc<Self> {
        let entries = std::fs::read_dir(&directory).into_iter().flatten().flatten();
        let leftovers: Vec<u64> =
            entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
        let table =
            Table { entries: BTreeMap::new(), last_number: leftovers.iter().copied().max().unwrap_or(0) };
        let cache = Self { directory, table: Mutex::new(table), runtime: tokio::runtime::Handle::current() };
        cache.remove_directories(&leftovers);
        Arc::new(cache)
    }

    /// Returns the latest copy with a key that no build uses, or else a new one, whose directory does not exist.
    pub fn lease(self: &Arc<Self>, key: ContextKey) -> Lease {
        let mut table = self.lock();
        let idle = table.entries.iter().filter(|(_, entry)| !entry.is_in_use && entry.key == key);
        let number =
            idle.max_by_key(|(_, entry)| entry.used_ms).map_or(table.last_number + 1, |(number, _)| *number);
        table.last_number = table.last_number.max(number);
        let new = Entry {
            key,
            size_bytes: 0,
            used_ms: clock::now_ms(),
            usage_count: 0,
            version: 0,
            is_in_use: true,
        };
        let entry = table.entries.entry(number).or_insert(new);
        entry.is_in_use = true;
        entry.usage_count += 1;
        Lease { cache: self.clone(), number, is_complete: false }
    }

    /// Removes the copies with a key that no build uses.
    pub fn discard(&self, key: &ContextKey) {
        let is_idle = |_: &u64, entry: &mut Entry| !entry.is_in_use && entry.key == *key;
        let numbers: Vec<u64> =
            self.lock().entries.extract_if(.., is_idle).map(|(number, _)| number).collect();
        self.remove_directories(&numbers);
    }

    pub fn records(&self) -> Vec<CacheRecord> {
        self.lock().entries.iter().map(|(number, entry)| entry.record(*number)).collect()
    }

    /// Removes and returns the copies that were not used since a time.
    pub async fn prune(&self, used_ms_min: u64) -> Result<Vec<CacheRecord>, tokio::task::JoinError> {
        let is_old = |_: &u64, entry: &mut Entry| !entry.is_in_use && entry.used_ms < used_ms_min;
        let (numbers, records): (Vec<_>, Vec<_>) = self
            .lock()
            .entries
            .extract_if(.., is_old)
            .map(|(number, entry)| (number, entry.record(number)))
            .unzip();
        if let Some(removal) = self.remove_directories(&numbers) {
            removal.await?;
        }
        Ok(records)
    }

    fn remove_directories(&self, numbers: &[u64]) -> Option<tokio::task::JoinHandle<()>> {
        let paths: Vec<PathBuf> = numbers.iter().map(|number| self.path(*number)).collect();
        (!paths.is_empty())
            .then(|| self.runtime.spawn_blocking(move || paths.iter().for_each(|path| remove(path))))
    }

    fn path(&self, number: u64) -> PathBuf {
        self.directory.join(number.to_string())
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn remove(path: &Path) {
    if let Err(error) = std::fs::remove_dir_all(path)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(%error, path = %path.display(), "cannot remove the copy of a build context");
    }
}

/// The exclusive use of a copy. Unless its transfer was completed, the copy is removed afterwards.
pub(crate) struct Lease {
    cache: Arc<ContextCache>,
    number: u64,
    is_complete: bool,
}

impl Lease {
    pub fn path(&self) -> PathBuf {
        self.cache.path(self.number)
    }

    /// Returns the number that identifies the content of the copy.
    pub fn version(&self) -> u64 {
        self.cache.lock().entries[&self.number].version
    }

    pub fn record_change(&self) {
        let mut table = self.cache.lock();
        table.last_number += 1;
        let version = table.last_number;
        table.entries.entry(self.number).and_modify(|entry| entry.version = version);
    }

    pub fn complete(&mut self, size_bytes: u64) {
        self.is_complete = true;
        self.cache.lock().entries.entry(self.number).and_modify(|entry| entry.size_bytes = size_bytes);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut table = self.cache.lock();
        let removed = match table.entries.get_mut(&self.number) {
            Some(entry) if self.is_complete && !entry.key.shared_key.is_empty() => {
                (entry.is_in_use, entry.used_ms) = (false, clock::now_ms());
                table.excess()
            }
            Some(_) | None => vec![self.number],
        };
        table.entries.retain(|number, _| !removed.contains(number));
        self.cache.remove_directories(&removed);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn key(user: u32) -> ContextKey {
        ContextKey {
            owner: Owner::Local(user),
            shared_key: "app".into(),
            project: Vec::new(),
            directory: "context".into(),
        }
    }

    fn transfer(cache: &Arc<ContextCache>, key: ContextKey, size_bytes: u64) -> Lease {
        let mut lease = cache.lease(key);
        std::fs::create_dir_all(lease.path()).unwrap();
        lease.complete(size_bytes);
        lease
    }

    async fn wait_for_removal(path: &Path) {
        let removal = async {
            while path.exists() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), removal).await.unwrap();
    }

    #[tokio::test]
    async fn copy_is_reused_by_one_build_of_its_owner_at_a_time() {
        let directory = tempfile::tempdir().unwrap();
        let cache = ContextCache::open(directory.path().to_owned());
        let path = transfer(&cache, key(1), 1).path();

        let leases = [2, 1, 1].map(|user| cache.lease(key(user)));

        assert_eq!(leases.map(|lease| lease.path() == path), [false, true, false]);
    }

    #[tokio::test]
    async fn copy_is_discarded_after_an_interrupted_transfer_or_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let cache = ContextCache::open(directory.path().to_owned());
        let [interrupted, complete] = [1, 2].map(|user| transfer(&cache, key(user), 1).path());

        drop(cache.lease(key(1)));
        wait_for_removal(&interrupted).await;
        assert_eq!(cache.records().len(), 1);

        let restarted = ContextCache::open(directory.path().to_owned());
        assert_ne!(restarted.lease(key(2)).path(), complete);
        wait_for_removal(&complete).await;
    }

    #[tokio::test]
    async fn copies_are_limited_in_number_and_size() {
        let directory = tempfile::tempdir().unwrap();
        let cache = ContextCache::open(directory.path().to_owned());

        let paths: Vec<_> = (0..=100).map(|user| transfer(&cache, key(user), 1).path()).collect();
        let too_large = transfer(&cache, key(200), BYTES_MAX + 1).path();

        wait_for_removal(&paths[0]).await;
        wait_for_removal(&too_large).await;
        assert_eq!(cache.records().len(), COPIES_MAX);
        transfer(&cache, key(201), BYTES_MAX - 2);
        assert_eq!(cache.records().len(), 3);
    }

    #[tokio::test]
    async fn pruning_keeps_copies_that_are_in_use_or_recent() {
        let directory = tempfile::tempdir().unwrap();
        let cache = ContextCache::open(directory.path().to_owned());
        let (used, idle) = (transfer(&cache, key(1), 1), transfer(&cache, key(2), 2).path());

        assert_eq!(cache.prune(1).await.unwrap().len(), 0);
        assert_eq!(cache.prune(u64::MAX).await.unwrap().len(), 1);

        assert!(used.path().exists() && !idle.exists());
    }
}
