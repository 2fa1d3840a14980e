//! Disk usage of images, including shared layers (`docker system df`).

use std::collections::BTreeMap;

use registry_client::Digest;

use crate::index::Tables;
use crate::store::ImageStore;

/// The disk usage of all images.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Usage {
    /// The size of all layers, counting shared ones once.
    pub layers_bytes: u64,
    pub images: BTreeMap<Digest, ImageUsage>,
}

/// The disk usage of one image.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ImageUsage {
    /// The size of all its layers.
    pub size_bytes: u64,
    /// The size of the layers that other images use, too.
    pub shared_bytes: u64,
}

impl ImageStore {
    /// Returns the disk usage of all images.
    pub fn usage(&self) -> Usage {
        let state = self.inner.lock_state();
        usage(state.index.tables(), &self.inner.layers.sizes())
    }
}

fn usage(tables: &Tables, sizes: &BTreeMap<Digest, u64>) -> Usage {
    let mut users: BTreeMap<Digest, usize> = BTreeMap::new();
    for record in tables.images.values() {
        let mut layers = record.layers.clone();
        layers.sort();
        layers.dedup();
        for layer in layers {
            *users.entry(layer).or_default() += 1;
        }
    }
    let size = |layer: &Digest| sizes.get(layer).copied().unwrap_or(0);
    let is_shared = |layer: &&Digest| users.get(*layer).is_some_and(|count| *count > 1);
    let images = tables.images.iter().map(|(id, record)| {
        let size_bytes = record.layers.iter().map(size).sum();
        let shared_bytes = record.layers.iter().filter(is_shared).map(size).sum();
        (*id, ImageUsage { size_bytes, shared_bytes })
    });
    Usage { images: images.collect(), layers_bytes: sizes.values().sum() }
}
