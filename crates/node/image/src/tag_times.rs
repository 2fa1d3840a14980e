//! When tags were assigned, and which tags of other nodes belong to images of this one.
//!
//! Among the nodes of a cluster, a name means the image that was given that name last. Both tables keep a pull of one
//! name, or of a digest, from changing the meaning of another name. They have a file of their own, since earlier releases
//! refuse unknown fields in the index. Without it, each tag has the time of its image.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use registry::{Digest, Reference};
use serde::{Deserialize, Serialize};

use crate::disk;
use crate::index::Tables;
use crate::inventory::TaggedImage;

/// Copied tags are announced with their time in seconds instead of milliseconds. They keep their order, and rank below
/// every tag that was assigned on a node.
const COPIED_TIME_DIVISOR: u64 = 1000;

/// Images and times in milliseconds since 1970, by complete references with a tag.
type Times = BTreeMap<String, (Digest, u64)>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Entries {
    /// The tags that are older than the latest reference of their image.
    earlier: Times,
    /// The tags that images had in the cluster when this node copied them by their ids. They are no names on this node,
    /// and only serve the cluster once no node has the tag itself.
    copied: Times,
}

/// The entries in memory, and the path of their file.
#[derive(Debug)]
pub(crate) struct TagTimes {
    path: PathBuf,
    entries: Entries,
}

impl TagTimes {
    pub(crate) fn open(path: &Path) -> Self {
        let bytes = disk::read_if_present(path).ok().flatten();
        let entries = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        Self { path: path.to_owned(), entries: entries.unwrap_or_default() }
    }

    /// Keeps the times of the other tags of an image. Must be called before the index gets the new references.
    pub(crate) fn before_assigning(&mut self, tables: &Tables, id: Digest, references: &[String]) {
        let mut entries = self.entries.clone();
        entries.earlier.retain(|name, (image, _)| tables.references.get(name) == Some(image));
        entries.copied.retain(|_, (image, _)| tables.images.contains_key(image));
        if let Some(record) = tables.images.get(&id) {
            for (name, _) in tags(tables).filter(|(_, image)| *image == id) {
                entries.earlier.entry(name.clone()).or_insert((id, record.tagged_ms));
            }
        }
        entries.earlier.retain(|name, _| !references.contains(name));
        self.replace(entries);
    }

    /// Records that an image, which was copied by its id, has this tag in the cluster.
    pub(crate) fn record_copy(&mut self, name: &Reference, id: Digest, now_ms: u64) {
        let mut entries = self.entries.clone();
        entries.copied.insert(name.to_string(), (id, now_ms));
        self.replace(entries);
    }

    /// Returns `true` if the image is the latest copy of a tag of the cluster.
    pub(crate) fn is_copy(&self, id: Digest) -> bool {
        self.entries.copied.values().any(|(image, _)| *image == id)
    }

    /// Returns the tags that this node announces to the cluster.
    pub(crate) fn announced(&self, tables: &Tables) -> BTreeMap<String, TaggedImage> {
        let copied = self.entries.copied.iter().filter(|(_, (id, _))| tables.images.contains_key(id));
        let copied = copied.map(|(name, (id, time_ms))| {
            (name.clone(), TaggedImage { id: *id, tagged_at_ms: time_ms / COPIED_TIME_DIVISOR })
        });
        let mut announced: BTreeMap<_, _> = copied.collect();
        announced.extend(tags(tables).filter_map(|(name, id)| {
            let tagged_at_ms = match self.entries.earlier.get(name) {
                Some((image, time_ms)) if *image == id => *time_ms,
                Some(_) | None => tables.images.get(&id)?.tagged_ms,
            };
            Some((name.clone(), TaggedImage { id, tagged_at_ms }))
        }));
        announced
    }

    /// Replaces the entries. If the file cannot be written, they last until the daemon ends.
    fn replace(&mut self, entries: Entries) {
        if entries == self.entries {
            return;
        }
        let bytes = serde_json::to_vec(&entries).expect("tables of texts and numbers are always JSON");
        if let Err(error) = disk::write_atomically(&self.path, &bytes) {
            tracing::warn!(error = &error as &dyn std::error::Error, "cannot save the times of tags");
        }
        self.entries = entries;
    }
}

fn tags(tables: &Tables) -> impl Iterator<Item = (&String, Digest)> {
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
