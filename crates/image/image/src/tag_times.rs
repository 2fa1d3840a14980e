//! When tags were assigned, and which tags of other nodes belong to images of this one.
//!
//! Without a leader, a name means the image that was given that name last. Both tables keep a pull of one
//! name, or of a digest, from changing the meaning of another name. They have a file of their own, since earlier releases
//! refuse unknown fields in the index. Without it, each tag has the time of its image.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use registry_client::{Digest, Reference};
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
    /// The local tags with which services were deployed, as they were then.
    #[serde(default)]
    deployed: Tags,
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
        let names = tables.references.iter().filter(|(_, target)| **target == id).map(|(name, _)| name);
        let own = names.filter_map(|name| Some((name.clone(), self.own_tag(tables, name)?)));
        tags.own.extend(own);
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

    /// Removes the copied tags of an image that loses these names.
    pub(crate) fn remove_copies(&mut self, id: Digest, names: &[Reference]) {
        let names: BTreeSet<String> = names.iter().map(Reference::to_string).collect();
        let mut tags = self.tags.clone();
        tags.copied.retain(|name, image| image.id != id || !names.contains(name));
        self.replace(tags);
    }

    /// Returns `true` if the image is the latest copy of a tag of the cluster.
    pub(crate) fn is_copy(&self, id: Digest) -> bool {
        self.tags.copied.values().any(|image| image.id == id && !image.is_from_registry)
    }

    /// Returns the tags that this node announces to the cluster.
    pub(crate) fn announced(&self, tables: &Tables) -> Tags {
        let in_registries: BTreeSet<(&str, Digest)> =
            tables.references.iter().filter_map(|(name, id)| Some((name.split_once('@')?.0, *id))).collect();
        let announced = tables.references.keys().chain(self.tags.copied.keys()).filter_map(|name| {
            let own = self.describe(tables, name, |repository, id| in_registries.contains(&(repository, id)));
            Some((name.clone(), self.or_newer_copy(tables, name, own)?))
        });
        announced.collect()
    }

    /// Returns what this node announces for a name: its own tag or its copy, whichever is newer.
    pub(crate) fn announced_tag(&self, tables: &Tables, name: &str) -> Option<TaggedImage> {
        self.or_newer_copy(tables, name, self.own_tag(tables, name))
    }

    /// Returns a tag that is a name on this node.
    pub(crate) fn own_tag(&self, tables: &Tables, name: &str) -> Option<TaggedImage> {
        self.describe(tables, name, |repository, id| {
            let prefix = format!("{repository}@");
            let following = tables.references.range(prefix.clone()..);
            following.take_while(|(name, _)| name.starts_with(&prefix)).any(|(_, target)| *target == id)
        })
    }

    /// Returns the tags of this node in repositories that their images were neither pulled from nor pushed to.
    pub(crate) fn local_tags<'a>(&self, tables: &'a Tables) -> Vec<(&'a str, Digest)> {
        let tags = tables.references.keys().filter_map(|name| Some((name, self.own_tag(tables, name)?)));
        tags.filter(|(_, image)| !image.is_from_registry)
            .map(|(name, image)| (name.as_str(), image.id))
            .collect()
    }

    /// Adds the local tags that services need now to those that they needed before, and returns all of them. A tag that
    /// was assigned again since then is dropped.
    pub(crate) fn record_deployed(
        &mut self,
        tables: &Tables,
        is_needed: impl Fn(&str, Digest) -> bool,
    ) -> BTreeSet<String> {
        let mut local = self.local_tags(tables);
        local.retain(|(name, id)| self.is_deployed(tables, name) || is_needed(name, *id));
        let tags =
            local.into_iter().filter_map(|(name, _)| Some((name.to_owned(), self.own_tag(tables, name)?)));
        let deployed = tags.collect();
        self.replace(TagTables { deployed, ..self.tags.clone() });
        self.tags.deployed.keys().cloned().collect()
    }

    /// Returns `true` if a local tag is not known to be deployed.
    pub(crate) fn has_undeployed(&self, tables: &Tables) -> bool {
        self.local_tags(tables).iter().any(|(name, _)| !self.is_deployed(tables, name))
    }

    fn is_deployed(&self, tables: &Tables, name: &str) -> bool {
        self.tags.deployed.get(name).copied() == self.own_tag(tables, name)
    }

    /// Describes a tag of this node. `has_digest` tells whether an image has a digest in a repository.
    fn describe<'a>(
        &self,
        tables: &Tables,
        name: &'a str,
        has_digest: impl FnOnce(&'a str, Digest) -> bool,
    ) -> Option<TaggedImage> {
        let id = *tables.references.get(name).filter(|_| !name.contains('@'))?;
        let (repository, tagged_at_ms) = (name.rsplit_once(':')?.0, tables.images.get(&id)?.tagged_ms);
        let recorded = self.tags.own.get(name).copied().filter(|image| image.id == id);
        Some(recorded.unwrap_or_else(|| TaggedImage {
            id,
            tagged_at_ms,
            is_from_registry: has_digest(repository, id),
        }))
    }

    fn or_newer_copy(&self, tables: &Tables, name: &str, own: Option<TaggedImage>) -> Option<TaggedImage> {
        let copy = self.tags.copied.get(name).copied().filter(|image| tables.images.contains_key(&image.id));
        copy.into_iter().chain(own).max_by_key(|image| image.tagged_at_ms)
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

    #[test]
    fn tag_counts_as_deployed_until_it_is_assigned_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tag-times.json");
        let (mut times, mut tables) = (TagTimes::open(&path), Tables::default());
        assign(&mut times, &mut tables, "shop:1", 1);
        assign(&mut times, &mut tables, "kept:1", 2);
        times.record_deployed(&tables, |name, _| name == "shop:1");

        let without_revision = TagTimes::open(&path).record_deployed(&tables, |_, _| false);
        assign(&mut times, &mut tables, "shop:1", 3);
        let reassigned = times.record_deployed(&tables, |_, _| false);

        assert_eq!(Vec::from_iter(without_revision), ["shop:1"]);
        assert!(reassigned.is_empty() && times.has_undeployed(&tables));
    }
}
