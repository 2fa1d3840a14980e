//! Keeps packs of trees in memory, since `rustic_core` reads each tree on its own. Its own cache needs a directory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use rustic_core::Id;

/// Room for the trees of about 700,000 files.
const MAX_BYTES: usize = 64 << 20;
/// A pack that was evicted or is damaged is not downloaded again for each of its trees.
const MISSES_PER_DOWNLOAD: usize = 64;

#[derive(Default)]
pub struct TreeCache(Mutex<State>);

#[derive(Default)]
struct State {
    /// The least recently used one is first.
    packs: VecDeque<(Id, Bytes)>,
    misses: BTreeMap<Id, usize>,
}

impl TreeCache {
    /// Returns a pack, or `None` if the caller has to read its tree from the target.
    pub fn get(&self, id: &Id, download: impl FnOnce() -> Option<Bytes>) -> Option<Bytes> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut state = lock();
        if let Some(index) = state.packs.iter().rposition(|(cached, _)| cached == id) {
            let (_, pack) = state.packs.remove(index)?;
            state.packs.push_back((*id, pack.clone()));
            return Some(pack);
        }
        let misses = *state.misses.entry(*id).and_modify(|count| *count += 1).or_default();
        drop(state);
        if !misses.is_multiple_of(MISSES_PER_DOWNLOAD) {
            return None;
        }
        let pack = download()?;
        let mut state = lock();
        state.packs.push_back((*id, pack.clone()));
        while state.packs.iter().map(|(_, pack)| pack.len()).sum::<usize>() > MAX_BYTES {
            state.packs.pop_front();
        }
        Some(pack)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packs_that_exceed_the_cache_are_not_downloaded_for_each_tree() {
        let (cache, mut downloads) = (TreeCache::default(), 0);
        let pack = Bytes::from(vec![0; MAX_BYTES / 2]);
        let ids = [1, 2, 3].map(|byte| Id::new([byte; 32]));

        for id in ids.iter().cycle().take(ids.len() * MISSES_PER_DOWNLOAD) {
            cache.get(id, || {
                downloads += 1;
                Some(pack.clone())
            });
        }

        assert_eq!(downloads, 3);
        assert_eq!(ids.map(|id| cache.get(&id, || None).is_some()), [false, true, true]);
    }
}
