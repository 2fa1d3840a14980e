//! The totals of the disk usage by kind of object.

use serde::Serialize;

use crate::container::{DiskUsage, Summary};

/// The number and the size of the objects of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct UsageSummary {
    /// The number of objects in use.
    pub active_count: usize,
    pub total_count: usize,
    /// The bytes that the removal of unused objects would free.
    pub reclaimable: i64,
    /// Bytes.
    pub total_size: i64,
}

impl UsageSummary {
    /// Adds up objects, given as their bytes (negative if unknown) and whether they are in use.
    fn of(objects: impl Iterator<Item = (i64, bool)>) -> Self {
        objects.fold(Self::default(), |sum, (bytes, is_active)| Self {
            active_count: sum.active_count + usize::from(is_active),
            total_count: sum.total_count + 1,
            reclaimable: sum.reclaimable.saturating_add(if is_active { 0 } else { bytes.max(0) }),
            total_size: sum.total_size.saturating_add(bytes.max(0)),
        })
    }
}

impl DiskUsage {
    /// Returns the totals of the images. Shared layers count as reclaimable, as in Docker's client.
    pub fn image_summary(&self) -> UsageSummary {
        let images = self.images.iter().flatten();
        let unshared =
            UsageSummary::of(images.map(|image| (image.size - image.shared_size, image.containers > 0)));
        let used_bytes = unshared.total_size - unshared.reclaimable;
        UsageSummary { total_size: self.layers_size, reclaimable: self.layers_size - used_bytes, ..unshared }
    }

    /// Returns the totals of the writable layers of containers.
    pub fn container_summary(&self) -> UsageSummary {
        let is_active =
            |container: &Summary| ["running", "paused", "restarting"].contains(&container.state.as_str());
        UsageSummary::of(
            self.containers.iter().flatten().map(|container| (container.size_rw, is_active(container))),
        )
    }

    /// Returns the totals of the volumes.
    pub fn volume_summary(&self) -> UsageSummary {
        let usages = self.volumes.iter().flatten().map(|volume| volume.usage_data.as_ref());
        UsageSummary::of(
            usages.map(|usage| usage.map_or((0, false), |usage| (usage.size, usage.ref_count > 0))),
        )
    }

    /// Returns the totals of the build cache.
    pub fn build_cache_summary(&self) -> UsageSummary {
        UsageSummary::of(self.build_cache.iter().flatten().map(|record| (record.size, record.in_use)))
    }
}
