//! The parents of images, such as the image of a committed container.

use std::collections::BTreeMap;

use registry_client::Digest;
use registry_client::image_config::HistoryEntry;

use crate::store::ImageStore;

/// The layers of an image, and the time and the command of each step in its history.
type Lineage<'a> = (&'a [Digest], Vec<(&'a str, &'a str)>);

impl ImageStore {
    /// Returns the ids of parents by those of their children. A parent is the only image of this store that has the
    /// history and the layers of its child without the last step.
    pub fn parents(&self) -> BTreeMap<Digest, Digest> {
        let state = self.inner.lock_state();
        let mut by_lineage: BTreeMap<Lineage<'_>, Option<Digest>> = BTreeMap::new();
        for (id, config) in &state.configs {
            let entry = by_lineage.entry(lineage(&config.rootfs.diff_ids, &config.history));
            entry.and_modify(|ambiguous| *ambiguous = None).or_insert(Some(*id));
        }
        let parents = state.configs.iter().filter_map(|(id, config)| {
            let (last, history) = config.history.split_last()?;
            let layers = config.rootfs.diff_ids.as_slice();
            let layers = if last.empty_layer { layers } else { layers.split_last()?.1 };
            Some((*id, (*by_lineage.get(&lineage(layers, history))?)?))
        });
        parents.collect()
    }
}

fn lineage<'a>(layers: &'a [Digest], history: &'a [HistoryEntry]) -> Lineage<'a> {
    (layers, history.iter().map(|step| (step.created.as_str(), step.created_by.as_str())).collect())
}
