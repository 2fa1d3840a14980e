//! The cache of build steps: which layer a step has created, by a digest over all that it depends on.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use registry_client::Digest;
use serde::{Deserialize, Serialize};

use crate::commit::PinnedLayer;
use crate::disk;
use crate::error::Error;
use crate::store::{ImageStore, run_blocking};
use crate::timestamp;

/// Limit for the layers that only the cache keeps. The least recently used ones are removed first.
const CACHE_BYTES_MAX: u64 = 10 << 30;
/// Limit for the steps, as many have small layers or none. Their file is written as a whole.
const STEPS_MAX: usize = 10_000;

/// The result of a build step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct CacheEntry {
    /// `None` if the step changed no files.
    diff_id: Option<Digest>,
    /// The time of the step's history entry, in seconds since 1970.
    created: i64,
    used_ms: u64,
}

/// A cached build step.
#[derive(Debug, Clone)]
pub struct CachedStep {
    /// `None` if the step changed no files.
    pub layer: Option<PinnedLayer>,
    /// The time of the step's history entry, in seconds since 1970.
    pub created: i64,
}

/// Disk usage of the build cache.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BuildCacheUsage {
    pub steps: usize,
    /// The size of the layers that only the cache keeps.
    pub size_bytes: u64,
}

/// The entries, and the path of their file.
#[derive(Debug)]
pub(crate) struct BuildCache {
    path: PathBuf,
    entries: BTreeMap<Digest, CacheEntry>,
}

impl BuildCache {
    /// Reads the cache. A file that cannot be read is as good as none.
    pub(crate) fn open(path: &Path) -> Self {
        let bytes = std::fs::read(path).unwrap_or_default();
        Self { path: path.to_owned(), entries: serde_json::from_slice(&bytes).unwrap_or_default() }
    }

    pub(crate) fn layers(&self) -> impl Iterator<Item = Digest> + '_ {
        self.entries.values().filter_map(|entry| entry.diff_id)
    }

    /// Returns the key, the layer and the last use of each step that has changed files.
    pub(crate) fn steps_with_layers(&self) -> impl Iterator<Item = (Digest, Digest, u64)> + '_ {
        self.entries.iter().filter_map(|(key, entry)| Some((*key, entry.diff_id?, entry.used_ms)))
    }

    /// Removes these steps, unless they were used after a time.
    pub(crate) fn remove(&mut self, keys: &BTreeSet<Digest>, used_ms_max: u64) {
        self.entries.retain(|key, entry| !keys.contains(key) || entry.used_ms > used_ms_max);
    }

    /// Writes the entries whose layers are on disk. Others were added meanwhile, and are written after their build.
    fn write(&self, synced: &BTreeSet<Digest>) -> Result<(), disk::Error> {
        let is_synced = |entry: &CacheEntry| entry.diff_id.is_none_or(|diff_id| synced.contains(&diff_id));
        let entries: BTreeMap<_, _> = self.entries.iter().filter(|(_, entry)| is_synced(entry)).collect();
        let json = serde_json::to_vec(&entries).expect("entries of digests and numbers are always JSON");
        match disk::write_atomically(&self.path, &json) {
            // Pruning has to work on a full disk. The entries remain in memory, and the next build writes them.
            Err(error) if disk_space::is_full(&error.source) => disk::remove_if_present(&self.path),
            result => result,
        }
    }

    /// Returns the earliest time of last use from which the entries have at most `bytes_max`.
    fn cutoff(&self, bytes_max: u64, sizes: &BTreeMap<Digest, u64>) -> u64 {
        let mut kept = Self { path: PathBuf::new(), entries: self.entries.clone() };
        kept.evict(0, bytes_max, sizes);
        let evicted = self.entries.iter().filter(|(key, _)| !kept.entries.contains_key(key));
        evicted.map(|(_, entry)| entry.used_ms.saturating_add(1)).max().unwrap_or(0)
    }

    /// Removes the entries that were not used since `used_ms_min`, and then the least recently used ones until their
    /// layers have at most `bytes_max`. `sizes` has the layers that no image uses.
    fn evict(&mut self, used_ms_min: u64, bytes_max: u64, sizes: &BTreeMap<Digest, u64>) {
        let mut newest_first: Vec<(Digest, CacheEntry)> =
            std::mem::take(&mut self.entries).into_iter().collect();
        newest_first.sort_by_key(|(key, entry)| (std::cmp::Reverse(entry.used_ms), *key));
        let (mut counted, mut bytes) = (BTreeSet::new(), 0);
        for (key, entry) in newest_first {
            let size = entry
                .diff_id
                .and_then(|diff_id| counted.insert(diff_id).then(|| sizes.get(&diff_id)).flatten());
            bytes += size.copied().unwrap_or(0);
            if bytes > bytes_max || entry.used_ms < used_ms_min || self.entries.len() == STEPS_MAX {
                break;
            }
            self.entries.insert(key, entry);
        }
    }
}

impl ImageStore {
    /// Returns the result of an earlier build step with the same key.
    pub fn cached_step(&self, key: Digest) -> Option<CachedStep> {
        let mut state = self.inner.lock_state();
        let entry = state.build_cache.entries.get_mut(&key)?;
        entry.used_ms = timestamp::now_ms();
        let CacheEntry { diff_id, created, used_ms: _ } = *entry;
        drop(state);
        let layer = match diff_id {
            Some(diff_id) => Some(self.pin_layer(diff_id)?),
            None => None,
        };
        Some(CachedStep { layer, created })
    }

    /// Records the result of a build step. It is on disk after [`ImageStore::save_build_cache`].
    pub fn cache_step(&self, key: Digest, step: &CachedStep) {
        let diff_id = step.layer.as_ref().map(|layer| layer.diff_id);
        let entry = CacheEntry { diff_id, created: step.created, used_ms: timestamp::now_ms() };
        self.inner.lock_state().build_cache.entries.insert(key, entry);
    }

    /// Writes the build cache to disk, after the layers in it.
    pub async fn save_build_cache(&self) -> Result<(), Error> {
        self.evict_build_cache(0, CACHE_BYTES_MAX).await.map(drop)
    }

    /// Removes the build steps that were not used since a time in milliseconds since 1970. Returns the size of the
    /// removed layers.
    pub async fn prune_build_cache(&self, used_ms_min: u64) -> Result<u64, Error> {
        self.evict_build_cache(used_ms_min, u64::MAX).await
    }

    /// Returns the time for [`ImageStore::prune_build_cache`] with which at most `bytes_max` remain.
    pub fn build_cache_cutoff(&self, bytes_max: u64) -> u64 {
        let sizes = self.cached_layer_sizes();
        self.inner.lock_state().build_cache.cutoff(bytes_max, &sizes)
    }

    async fn evict_build_cache(&self, used_ms_min: u64, bytes_max: u64) -> Result<u64, Error> {
        let images = self.clone();
        run_blocking(move || {
            let layers: BTreeSet<Digest> = images.inner.lock_state().build_cache.layers().collect();
            images.inner.layers.sync(&layers.iter().copied().collect::<Vec<_>>())?;
            let sizes = images.cached_layer_sizes();
            let mut state = images.inner.lock_state();
            let count = state.build_cache.entries.len();
            state.build_cache.evict(used_ms_min, bytes_max, &sizes);
            state.build_cache.write(&layers)?;
            let is_unchanged = state.build_cache.entries.len() == count;
            drop(state);
            if is_unchanged { Ok(0) } else { images.remove_unreferenced_blocking() }
        })
        .await
    }

    /// Returns the disk usage of the build cache.
    pub fn build_cache_usage(&self) -> BuildCacheUsage {
        let size_bytes = self.cached_layer_sizes().values().sum();
        BuildCacheUsage { steps: self.inner.lock_state().build_cache.entries.len(), size_bytes }
    }

    /// Returns the sizes of the layers that only the build cache keeps.
    fn cached_layer_sizes(&self) -> BTreeMap<Digest, u64> {
        let sizes = self.inner.layers.sizes();
        let state = self.inner.lock_state();
        let in_images = state.index.tables().layers_in_use();
        let only_cached = state.build_cache.layers().filter(|diff_id| !in_images.contains(diff_id));
        only_cached.filter_map(|diff_id| Some((diff_id, *sizes.get(&diff_id)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_used_steps_are_evicted_first() {
        let digest = |text: &str| Digest::of(text.as_bytes());
        let entry =
            |layer: Option<&str>, used_ms| CacheEntry { diff_id: layer.map(digest), created: 0, used_ms };
        let entries = BTreeMap::from([
            (digest("old"), entry(Some("a"), 1)),
            (digest("same layer"), entry(Some("b"), 2)),
            (digest("config"), entry(None, 3)),
            (digest("new"), entry(Some("b"), 4)),
        ]);
        let sizes = BTreeMap::from([(digest("a"), 10), (digest("b"), 10)]);
        let kept = |used_ms_min, bytes_max| {
            let mut cache = BuildCache { path: PathBuf::new(), entries: entries.clone() };
            cache.evict(used_ms_min, bytes_max, &sizes);
            cache.entries.values().map(|entry| entry.used_ms).collect::<BTreeSet<_>>()
        };

        assert_eq!(kept(0, 20), BTreeSet::from([1, 2, 3, 4]));
        assert_eq!(kept(0, 10), BTreeSet::from([2, 3, 4]));
        assert_eq!(kept(3, 20), BTreeSet::from([3, 4]));
        assert_eq!(kept(u64::MAX, 20), BTreeSet::new());
        let cache = BuildCache { path: PathBuf::new(), entries };
        assert_eq!([20, 10, 9].map(|bytes_max| cache.cutoff(bytes_max, &sizes)), [0, 2, 5]);
    }

    #[test]
    fn number_of_steps_is_limited() {
        let entry = |used_ms| CacheEntry { diff_id: None, created: 0, used_ms };
        let steps = 0..STEPS_MAX as u64 + 5;
        let entries = steps.map(|step| (Digest::of(&step.to_le_bytes()), entry(step))).collect();
        let mut cache = BuildCache { path: PathBuf::new(), entries };

        cache.evict(0, u64::MAX, &BTreeMap::new());

        assert_eq!(cache.entries.len(), STEPS_MAX);
        assert_eq!(cache.entries.values().map(|entry| entry.used_ms).min(), Some(5));
    }

    #[test]
    fn steps_are_written_after_their_layers() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cache.json");
        let (synced, unsynced) = (Digest::of(b"synced"), Digest::of(b"unsynced"));
        let entry = |diff_id| CacheEntry { diff_id: Some(diff_id), created: 0, used_ms: 1 };
        let entries = BTreeMap::from([(synced, entry(synced)), (unsynced, entry(unsynced))]);

        BuildCache { path: path.clone(), entries }.write(&BTreeSet::from([synced])).unwrap();

        assert_eq!(BuildCache::open(&path).layers().collect::<Vec<_>>(), [synced]);
    }
}
