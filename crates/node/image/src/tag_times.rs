//! When tags were assigned, and which tags of other nodes belong to images of this one.
//!
//! Among the nodes of a cluster, a name means the image that was given that name last. Both tables keep a pull of one
//! name, or of a digest, from changing the meaning of another name. They have a file of their own, since earlier releases
//! refuse unknown fields in the index. Without it, each tag has the time of its image.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use registry::{Digest, Reference};
use serde::{Deserialize, Serialize};

use crate::disk;
use crate::index::Tables;
use crate::inventory::TaggedImage;

/// Images by complete references with a tag.
type Tags = BTreeMap<String, TaggedImage>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct TagTables {
    /// The tags for which the references of their image do not tell the time and the origin.
    own: Tags,
    /// The tags that images had elsewhere when this node copied them for tasks. They are no names on this node.
    copied: Tags,
}

/// The tables in memory, and the path of their file.
#[derive(Debug)]
pub(crate) struct TagTimes {
    path: PathBuf,
    tags: TagTables,
}

impl TagTimes {
    pub(crate) fn open(path: &Path) -> Self {
        let bytes = disk::read_if_present(path).ok().flatten();
        let tags = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        Self { path: path.to_owned(), tags: tags.unwrap_or_default() }
    }

    /// Keeps the times and origins of the other tags of an image. Must be called before the index gets the new references.
    pub(crate) fn before_assigning(&mut self, tables: &Tables, id: Digest, references: &[String]) {
        let mut tags = self.tags.clone();
        tags.own.retain(|name, image| tables.references.get(name) == Some(&image.id));
        tags.copied.retain(|name, image| tables.images.contains_key(&image.id) && !references.contains(name));
        tags.own.extend(self.own(tables).filter(|(_, image)| image.id == id));
        tags.own.retain(|name, _| !references.contains(name));
        self.replace(tags);
    }

    /// Sets the time of a tag of this node.
    pub(crate) fn set(&mut self, name: &Reference, image: TaggedImage) {
        let mut tags = self.tags.clone();
        tags.own.insert(name.to_string(), image);
        self.replace(tags);
    }

    /// Records the tag that a copied image has on another node or in its registry.
    pub(crate) fn record_copy(&mut self, name: &Reference, image: TaggedImage) {
        let mut tags = self.tags.clone();
        tags.copied.insert(name.to_string(), image);
        self.replace(tags);
    }

    /// Returns `true` if the image is the latest copy of a tag of the cluster.
    pub(crate) fn is_copy(&self, id: Digest) -> bool {
        self.tags.copied.values().any(|image| image.id == id && !image.is_from_registry)
    }

    /// Returns the tags that this node announces to the cluster: for each name its own or its copy, whichever is newer.
    pub(crate) fn announced(&self, tables: &Tables) -> Tags {
        let mut announced = self.tags.copied.clone();
        announced.retain(|_, image| tables.images.contains_key(&image.id));
        for (name, image) in self.own(tables) {
            if announced.get(&name).is_none_or(|copied| copied.tagged_at_ms <= image.tagged_at_ms) {
                announced.insert(name, image);
            }
        }
        announced
    }

    /// Returns the tags that are names on this node.
    pub(crate) fn own(&self, tables: &Tables) -> impl Iterator<Item = (String, TaggedImage)> {
        let in_registries: BTreeSet<(&str, Digest)> =
            tables.references.iter().filter_map(|(name, id)| Some((name.split_once('@')?.0, *id))).collect();
        references_with_tag(tables).filter_map(move |(name, id)| {
            let recorded = self.tags.own.get(name).copied().filter(|image| image.id == id);
            let is_from_registry = in_registries.contains(&(name.rsplit_once(':')?.0, id));
            let derived =
                TaggedImage { id, tagged_at_ms: tables.images.get(&id)?.tagged_ms, is_from_registry };
            Some((name.clone(), recorded.unwrap_or(derived)))
        })
    }

    /// Records that a tag of this node was pushed.
    pub(crate) fn record_push(&mut self, name: &Reference, id: Digest) {
        if let Some(image) = self.tags.own.get(&name.to_string()).filter(|image| image.id == id) {
            self.set(name, TaggedImage { is_from_registry: true, ..*image });
        }
    }

    /// Replaces the tables. If the file cannot be written, they last until the daemon ends.
    fn replace(&mut self, tags: TagTables) {
        if tags == self.tags {
            return;
        }
        let bytes = serde_json::to_vec(&tags).expect("tables of texts and numbers are always JSON");
        if let Err(error) = disk::write_atomically(&self.path, &bytes) {
            tracing::warn!(error = &error as &dyn std::error::Error, "cannot save the times of tags");
        }
        self.tags = tags;
    }
}

fn references_with_tag(tables: &Tables) -> impl Iterator<Item = (&String, Digest)> {
    tables.references.iter().filter(|(name, _)| !name.contains('@')).map(|(name, id)| (name, *id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::ImageRecord;

    fn assign(times: &mut TagTimes, tables: &mut Tables, name: &str, now_ms: u64) {
        let id = Digest::of(b"image");
        times.before_assigning(tables, id, &[name.to_owned()]);
        let record = ImageRecord { layers: Vec::new(), manifest: None, tagged_ms: now_ms, used_ms: now_ms };
        tables.images.insert(id, record);
        tables.references.insert(name.to_owned(), id);
    }

    #[test]
    fn other_references_of_an_image_do_not_renew_its_tag() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tag-times.json");
        let (mut times, mut tables) = (TagTimes::open(&path), Tables::default());

        assign(&mut times, &mut tables, "bank:1", 1);
        assign(&mut times, &mut tables, "shop@sha256:0", 2);
        assign(&mut times, &mut tables, "shop:1", 3);
        let reopened = TagTimes::open(&path).announced(&tables);
        assign(&mut times, &mut tables, "bank:1", 4);

        let renewed = times.announced(&tables);
        assert_eq!((reopened["bank:1"].tagged_at_ms, reopened["shop:1"].tagged_at_ms), (1, 3));
        assert_eq!((renewed["bank:1"].tagged_at_ms, renewed["shop:1"].tagged_at_ms), (4, 3));
    }
}
