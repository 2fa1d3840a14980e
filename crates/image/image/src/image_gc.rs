//! Image garbage collection: removes unused images when the disk is nearly full, least recently used first.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use nix::sys::statvfs::statvfs;
use registry_client::Digest;

use crate::disk::disk_error;
use crate::error::Error;
use crate::index::Tables;
use crate::remove::PruneResult;
use crate::store::{ImageStore, run_blocking};
use crate::timestamp;

/// Thresholds of the image garbage collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watermark {
    /// Disk usage above which images are removed.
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct DiskUsage {
    used_bytes: u64,
    /// Used space, and free space that unprivileged users can use.
    total_bytes: u64,
}

impl DiskUsage {
    fn bytes_at(&self, percent: u8) -> u64 {
        let bytes = u128::from(self.total_bytes) * u128::from(percent) / 100;
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}

/// An image that may be removed.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Candidate {
    id: Digest,
    used_ms: u64,
}

impl ImageStore {
    /// Removes the least recently used images if the disk usage is above the high watermark, until it is below the low
    /// one.
    ///
    /// Images in `keep` are never removed. Callers pass the images of all containers, and the current and previous
    /// image of each service. Neither are images with a tag that cannot be pulled again.
    pub async fn collect_garbage(&self, keep: &[Digest], watermark: Watermark) -> Result<PruneResult, Error> {
        let (images, keep) = (self.clone(), keep.iter().copied().collect::<BTreeSet<_>>());
        run_blocking(move || {
            let disk = images.disk_usage()?;
            let sizes = images.inner.layers.sizes();
            let mut state = images.inner.lock_state();
            // Unreadable images may be the only copies, so that only users remove them.
            let keep = keep.into_iter().chain(state.unreadable.keys().copied());
            let keep = keep.chain(state.tag_times.locally_tagged(state.index.tables()));
            // Archives have a longer grace period, and a collection of their own.
            let keep = keep.chain(state.index.tables().archives());
            let keep = keep.chain(state.pinned_uses().map(|pinned| pinned.image)).collect();
            let candidates =
                find_candidates(state.index.tables(), &keep, timestamp::now_ms(), watermark.age_min);
            let selected =
                select_images(&candidates, &layer_sizes(state.index.tables(), &sizes), disk, watermark);
            let removed = images.remove_with_references(&mut state, &selected)?;
            drop(state);
            if removed.is_empty() {
                return Ok(PruneResult::default());
            }
            let reclaimed_bytes = images.remove_unreferenced_blocking()?;
            tracing::warn!(?removed, reclaimed_bytes, "removed unused images: the disk is nearly full");
            Ok(PruneResult { removed, reclaimed_bytes })
        })
        .await
    }

    /// Returns `true` if the disk usage is above the high watermark.
    pub fn is_above(&self, watermark: Watermark) -> Result<bool, Error> {
        self.disk_usage().map(|disk| disk.used_bytes > disk.bytes_at(watermark.high_percent))
    }

    fn disk_usage(&self) -> Result<DiskUsage, Error> {
        let root = &self.inner.config.root;
        let figures =
            statvfs(root).map_err(|errno| disk_error("get the disk usage of", root)(errno.into()))?;
        let bytes = |blocks: u64| blocks * figures.fragment_size();
        let used_bytes = bytes(figures.blocks() - figures.blocks_free());
        Ok(DiskUsage { used_bytes, total_bytes: used_bytes + bytes(figures.blocks_available()) })
    }
}

/// Returns the images that may be removed. The embedded image is excluded: it takes no space, as it is a hard link to
/// the running program.
fn find_candidates(
    tables: &Tables,
    keep: &BTreeSet<Digest>,
    now_ms: u64,
    age_min: Duration,
) -> Vec<Candidate> {
    let embedded: BTreeSet<Digest> = tables.embedded.values().map(|embedded| embedded.id).collect();
    let age_min_ms = u64::try_from(age_min.as_millis()).unwrap_or(u64::MAX);
    let removable = tables.images.iter().filter(|(id, record)| {
        let is_old = now_ms.saturating_sub(record.used_ms) >= age_min_ms;
        is_old && !keep.contains(id) && !embedded.contains(id)
    });
    removable.map(|(id, record)| Candidate { id: *id, used_ms: record.used_ms }).collect()
}

type LayerSizes = BTreeMap<Digest, BTreeMap<Digest, u64>>;

fn layer_sizes(tables: &Tables, sizes: &BTreeMap<Digest, u64>) -> LayerSizes {
    let sized = |layer: &Digest| (*layer, sizes.get(layer).copied().unwrap_or(0));
    tables.images.iter().map(|(id, record)| (*id, record.layers.iter().map(sized).collect())).collect()
}

/// Selects images to remove, least recently used first. A layer frees space only when the last image that uses it is
/// removed.
fn select_images(
    candidates: &[Candidate],
    layers: &LayerSizes,
    disk: DiskUsage,
    watermark: Watermark,
) -> Vec<Digest> {
    if disk.used_bytes <= disk.bytes_at(watermark.high_percent) {
        return Vec::new();
    }
    let mut surplus = disk.used_bytes.saturating_sub(disk.bytes_at(watermark.low_percent));
    let mut users: BTreeMap<Digest, usize> = BTreeMap::new();
    for layer in layers.values().flat_map(BTreeMap::keys) {
        *users.entry(*layer).or_default() += 1;
    }
    let mut oldest_first = candidates.to_vec();
    oldest_first.sort_by_key(|candidate| (candidate.used_ms, candidate.id));
    let mut selected = Vec::new();
    for candidate in oldest_first {
        if surplus == 0 {
            break;
        }
        for (layer, size) in layers.get(&candidate.id).into_iter().flatten() {
            if let Some(count) = users.get_mut(layer) {
                *count -= 1;
                surplus = if *count == 0 { surplus.saturating_sub(*size) } else { surplus };
            }
        }
        selected.push(candidate.id);
    }
    selected
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::ImageRecord;

    fn digest(name: &str) -> Digest {
        Digest::of(name.as_bytes())
    }

    /// Images as `name@last use: layer=size layer=size`; kept ones start with `!`. The disk has 1000 bytes.
    fn check(images: &str, used_bytes: u64, expected: &str) {
        let (mut tables, mut sizes, mut names, mut keep) =
            (Tables::default(), BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        for image in images.split('|').map(str::trim) {
            let (head, layers) = image.split_once(':').unwrap();
            let (name, used) = head.split_once('@').unwrap();
            let id = digest(name.trim_start_matches('!'));
            if name.starts_with('!') {
                keep.insert(id);
            }
            names.insert(id, name.to_owned());
            let mut record = ImageRecord {
                layers: Vec::new(),
                manifest: None,
                tagged_ms: 0,
                used_ms: used.parse().unwrap(),
            };
            for layer in layers.split_whitespace() {
                let (layer, size) = layer.split_once('=').unwrap();
                sizes.insert(digest(layer), size.parse().unwrap());
                record.layers.push(digest(layer));
            }
            tables.images.insert(id, record);
        }
        let watermark = Watermark { age_min: Duration::from_millis(10), ..Watermark::default() };
        let candidates = find_candidates(&tables, &keep, 100, watermark.age_min);
        let disk = DiskUsage { used_bytes, total_bytes: 1000 };

        let selected = select_images(&candidates, &layer_sizes(&tables, &sizes), disk, watermark);

        let selected_names: Vec<&str> = selected.iter().map(|id| names[id].as_str()).collect();
        assert_eq!(selected_names.join(" "), expected, "{images} with {used_bytes} used");
    }

    #[test]
    fn least_recently_used_images_are_removed_until_the_low_watermark() {
        check("a@1: l=100 | b@2: m=100", 850, "");
        check("a@1: l=100 | b@2: m=100", 851, "a");
        check("a@2: l=100 | b@1: m=100", 900, "b");
        check("a@2: l=100 | b@1: m=99", 900, "b a");
        check("a@1: l=10 | b@2: m=10", 999, "a b");
        check("a@1: | b@2: m=200", 900, "a b");
    }

    #[test]
    fn full_disk_is_not_above_a_hundred_percent() {
        let disk = DiskUsage { used_bytes: 4096, total_bytes: 4096 };

        assert_eq!(disk.bytes_at(100), disk.used_bytes);
    }

    #[test]
    fn protected_and_recent_images_are_kept() {
        check("!a@1: l=500 | b@2: m=100", 990, "b");
        check("a@91: l=500 | b@90: m=100", 990, "b");
        check("!a@1: l=500", 990, "");
    }

    #[test]
    fn shared_layer_is_freed_with_its_last_image() {
        check("a@1: base=90 x=10 | b@2: base=90 y=10 | c@3: z=100", 900, "a b");
        check("a@1: base=90 x=10 | !b@2: base=90 y=10 | c@3: z=100", 900, "a c");
        check("a@1: l=100 l=100 | b@2: m=10", 900, "a");
    }
}
