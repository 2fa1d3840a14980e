//! Garbage collection of a nearly full disk: lists the candidates for `eviction`, and removes the selected ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use nix::sys::statvfs::statvfs;
use registry_client::Digest;

use crate::disk::disk_error;
use crate::error::Error;
use crate::eviction::{self, Candidate, EvictionClass};
use crate::remove::PruneResult;
use crate::store::{ImageStore, State};
use crate::timestamp;

/// Thresholds of the garbage collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watermark {
    /// Disk usage above which content is evicted.
    pub high_percent: u8,
    /// Disk usage at which the removal stops.
    pub low_percent: u8,
    /// Images that were pulled or used within this time are kept, since a container may be about to start.
    pub age_min: Duration,
}

impl Default for Watermark {
    fn default() -> Self {
        Self { high_percent: 85, low_percent: 80, age_min: Duration::from_secs(120) }
    }
}

impl Watermark {
    /// Returns thresholds for a disk that others fill too, given by a path on it: the defaults, or higher ones that
    /// leave half of its free space to use.
    pub fn for_shared_disk(path: &Path) -> Result<Self, Error> {
        Ok(Self::above(DiskUsage::measure(path)?))
    }

    fn above(disk: DiskUsage) -> Self {
        let used_percent = (0..100).find(|percent| disk.used_bytes <= disk.bytes_at(*percent)).unwrap_or(100);
        let defaults = Self::default();
        let high_percent = defaults.high_percent.max((used_percent + 100).div_ceil(2));
        let low_percent = defaults.low_percent.max(used_percent.midpoint(high_percent));
        Self { high_percent, low_percent, ..defaults }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct DiskUsage {
    /// If a larger share of the inodes is used, that share of the total.
    used_bytes: u64,
    /// Used space, and free space that unprivileged users can use.
    total_bytes: u64,
}

impl DiskUsage {
    fn measure(root: &Path) -> Result<Self, Error> {
        let figures =
            statvfs(root).map_err(|errno| disk_error("get the disk usage of", root)(errno.into()))?;
        let bytes = |blocks: u64| blocks * figures.fragment_size();
        let used_bytes = bytes(figures.blocks() - figures.blocks_free());
        let total_bytes = used_bytes + bytes(figures.blocks_available());
        let inodes = disk_space::Capacity { free: figures.files_free(), total: figures.files() };
        Ok(Self { used_bytes: used_bytes.max(total_bytes / 100 * inodes.used_percent()), total_bytes })
    }

    fn bytes_at(&self, percent: u8) -> u64 {
        let bytes = u128::from(self.total_bytes) * u128::from(percent) / 100;
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }

    /// Returns the bytes to free: none up to the high watermark, and then all above the low one.
    fn excess_bytes(&self, watermark: Watermark) -> u64 {
        if self.used_bytes <= self.bytes_at(watermark.high_percent) {
            return 0;
        }
        self.used_bytes.saturating_sub(self.bytes_at(watermark.low_percent))
    }
}

/// What services and containers need of the images of a node.
#[derive(Debug, Clone, Default)]
pub struct ImageNeeds {
    /// The images that stay.
    pub needed: BTreeSet<Digest>,
    pub old_revisions: BTreeSet<Digest>,
    /// The complete tags by which only old revisions name their images. They do not protect these.
    pub old_tags: BTreeSet<String>,
    /// The [recorded](ImageStore::record_deployed_tags) tags that others have superseded. They protect nothing.
    pub retired_tags: BTreeSet<String>,
}

/// What builds keep outside of the store.
#[derive(Debug, Clone, Default)]
pub struct BuildFiles {
    /// Those that no step uses now.
    pub directories: Vec<BuildDirectory>,
    /// The start of the oldest running build, in milliseconds since 1970. The cache that was used since then stays.
    pub running_since_ms: Option<u64>,
}

/// A cache mount, or the copy of a context.
#[derive(Debug, Clone, Copy)]
pub struct BuildDirectory {
    pub class: EvictionClass,
    pub used_ms: u64,
    pub size_bytes: u64,
}

/// The content to evict.
#[derive(Debug, Clone)]
pub struct EvictionPlan {
    selected: Vec<Candidate>,
    planned_ms: u64,
}

impl EvictionPlan {
    /// Returns `true` if nothing is evicted.
    pub fn is_empty(&self) -> bool {
        self.selected.is_empty()
    }

    /// Returns the ids of the images and project archives.
    pub fn images(&self) -> BTreeSet<Digest> {
        let images =
            self.of_class(EvictionClass::UnusedImage).chain(self.of_class(EvictionClass::OldRevision));
        images.map(|image| image.id).collect()
    }

    /// Returns the time of last use before which the content of a class is evicted, if any is.
    pub fn cutoff_ms(&self, class: EvictionClass) -> Option<u64> {
        self.of_class(class).map(|candidate| candidate.used_ms.saturating_add(1)).max()
    }

    fn of_class(&self, class: EvictionClass) -> impl Iterator<Item = &Candidate> {
        self.selected.iter().filter(move |candidate| candidate.class == class)
    }
}

impl ImageStore {
    /// Returns `true` if the disk usage is above the high watermark.
    pub fn is_above(&self, watermark: Watermark) -> Result<bool, Error> {
        Ok(DiskUsage::measure(&self.inner.config.root)?.excess_bytes(watermark) > 0)
    }

    /// Records the local tags among the `tags` and `images` that services need. Returns those of earlier calls too, since a
    /// service keeps only its latest revisions.
    pub fn record_deployed_tags(
        &self,
        tags: &BTreeSet<String>,
        images: &BTreeSet<Digest>,
    ) -> BTreeSet<String> {
        let mut state = self.inner.lock_state();
        let State { index, tag_times, .. } = &mut *state;
        tag_times.record_deployed(index.tables(), |tag, id| tags.contains(tag) && images.contains(&id))
    }

    /// Returns `true` if a local tag is not [recorded](Self::record_deployed_tags) as deployed.
    pub fn has_undeployed_tags(&self) -> bool {
        let state = self.inner.lock_state();
        state.tag_times.has_undeployed(state.index.tables())
    }

    /// Selects what has to be evicted to reach the low watermark, if the disk usage is above the high one.
    pub fn plan_eviction(
        &self,
        needs: &ImageNeeds,
        builds: &BuildFiles,
        watermark: Watermark,
    ) -> Result<EvictionPlan, Error> {
        let excess_bytes = DiskUsage::measure(&self.inner.config.root)?.excess_bytes(watermark);
        let (mut sizes, planned_ms) = (self.inner.layers.sizes(), timestamp::now_ms());
        let state = self.inner.lock_state();
        let classes = evictable_images(&state, needs, planned_ms, watermark.age_min);
        let is_idle = |used_ms: u64| builds.running_since_ms.is_none_or(|since_ms| used_ms < since_ms);
        let mut users: Vec<(Option<EvictionClass>, u64, Digest, Vec<Digest>)> = Vec::new();
        for (id, image) in &state.index.tables().images {
            users.push((classes.get(id).copied(), image.used_ms, *id, image.layers.clone()));
        }
        for (key, layer, used_ms) in state.build_cache.steps_with_layers() {
            users.push((is_idle(used_ms).then_some(EvictionClass::BuildStep), used_ms, key, vec![layer]));
        }
        drop(state);
        for (number, directory) in builds.directories.iter().enumerate() {
            let (BuildDirectory { class, used_ms, size_bytes }, id) =
                (*directory, Digest::of(&number.to_le_bytes()));
            sizes.insert(id, size_bytes);
            users.push((is_idle(used_ms).then_some(class), used_ms, id, vec![id]));
        }
        for layer in users.iter().filter(|(class, ..)| class.is_none()).flat_map(|(.., layers)| layers) {
            sizes.remove(layer);
        }
        let candidates = users.into_iter().filter_map(|(class, used_ms, id, layers)| {
            let layers = layers.into_iter().filter_map(|layer| Some((layer, *sizes.get(&layer)?))).collect();
            Some(Candidate { class: class?, used_ms, id, layers })
        });
        Ok(EvictionPlan { selected: eviction::select(candidates.collect(), excess_bytes), planned_ms })
    }

    /// Removes the build steps and images of a plan, except for the images `in_use` and what was used after the planning.
    pub async fn evict(
        &self,
        plan: &EvictionPlan,
        mut in_use: BTreeSet<Digest>,
    ) -> Result<PruneResult, Error> {
        let steps: BTreeSet<Digest> = plan.of_class(EvictionClass::BuildStep).map(|step| step.id).collect();
        let (images, planned, planned_ms) = (self.clone(), plan.images(), plan.planned_ms);
        if steps.is_empty() && planned.is_empty() {
            return Ok(PruneResult::default());
        }
        let removal = self.run_removal(move || {
            let mut state = images.inner.lock_state();
            state.build_cache.remove(&steps, planned_ms);
            in_use.extend(state.pinned_uses().map(|pinned| pinned.image));
            let records = &state.index.tables().images;
            let is_unused =
                |id: &Digest| records.get(id).is_some_and(|it| it.used_ms.max(it.tagged_ms) <= planned_ms);
            let unused: Vec<Digest> = planned.difference(&in_use).copied().filter(is_unused).collect();
            let removed = images.remove_with_references(&mut state, &unused);
            drop(state);
            // If the index cannot be written, the layers of the steps make room for the next attempt.
            let reclaimed_bytes = images.remove_unreferenced_blocking()?;
            Ok(PruneResult { removed: removed?, reclaimed_bytes })
        });
        let result = removal.await?;
        self.save_build_cache().await?;
        Ok(result)
    }
}

/// Returns the images that may be evicted, with their classes.
fn evictable_images(
    state: &State,
    needs: &ImageNeeds,
    now_ms: u64,
    age_min: Duration,
) -> BTreeMap<Digest, EvictionClass> {
    let tables = state.index.tables();
    let mut kept = needs.needed.clone();
    // Unreadable images may be the only copies, so that only users remove them.
    kept.extend(state.unreadable.keys());
    // The embedded image takes no space, as it is a hard link to the running program.
    kept.extend(tables.embedded.values().map(|embedded| embedded.id));
    // Archives that no revision has yet have a longer grace period, and a collection of their own.
    let mut awaited = tables.archives();
    kept.extend(awaited.difference(&needs.old_revisions));
    for (tag, id) in state.tag_times.local_tags(tables) {
        if needs.retired_tags.contains(tag) {
            continue;
        }
        awaited.insert(id);
        if !needs.old_revisions.contains(&id) || !needs.old_tags.contains(tag) {
            kept.insert(id);
        }
    }
    let classify = |id: &Digest, used_ms: u64| {
        let is_recent = Duration::from_millis(now_ms.saturating_sub(used_ms)) < age_min;
        if needs.old_revisions.contains(id) {
            // Quick deployments must not wait. But a new deployment may have just built or uploaded the same content.
            (!is_recent || !awaited.contains(id)).then_some(EvictionClass::OldRevision)
        } else {
            (!is_recent).then_some(EvictionClass::UnusedImage)
        }
    };
    let unneeded = tables.images.iter().filter(|(id, _)| !kept.contains(*id));
    unneeded.filter_map(|(id, record)| Some((*id, classify(id, record.used_ms)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(used_bytes: u64) -> DiskUsage {
        DiskUsage { used_bytes, total_bytes: 1000 }
    }

    #[test]
    fn eviction_begins_above_the_high_watermark_and_ends_at_the_low_one() {
        let disabled = Watermark { high_percent: 100, ..Watermark::default() };

        assert_eq!([850, 851, 1000].map(|used| disk(used).excess_bytes(Watermark::default())), [0, 51, 200]);
        assert_eq!(disk(1000).excess_bytes(disabled), 0);
    }

    #[test]
    fn watermarks_of_a_shared_disk_lie_above_its_usage() {
        let watermarks = [130, 700, 900, 975, 1000].map(|used| Watermark::above(disk(used)));

        let percents = watermarks.map(|it| (it.high_percent, it.low_percent));
        assert_eq!(percents, [(85, 80), (85, 80), (95, 92), (99, 98), (100, 100)]);
    }
}
