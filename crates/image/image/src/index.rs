//! The index of images and references, a JSON file that is replaced atomically.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use registry_client::{Digest, Reference};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::disk;

/// An error of reading or writing the index.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Disk(#[from] disk::Error),
    /// The file has invalid content.
    #[error("the list of images {} is damaged ({reason}); restore it from a backup, or move it away to start without images", .path.display())]
    Damaged { path: PathBuf, reason: String },
    /// The file was written by a later release.
    #[error("read the list of images {}", .path.display())]
    NewerFormat { path: PathBuf, source: format_version::NewerFormat },
}

/// The metadata of an image, in addition to its configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ImageRecord {
    /// Ordered from the lowest layer to the topmost.
    pub(crate) layers: Vec<Digest>,
    /// The digest of the manifest with which the image was pulled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) manifest: Option<Digest>,
    /// The last time a reference was assigned, in milliseconds since 1970; 0 if unknown, as in files of early versions.
    #[serde(default)]
    pub(crate) tagged_ms: u64,
    /// The last time a new container or a build used the image, or the time at which it was added to the store, in
    /// milliseconds since 1970.
    #[serde(default)]
    pub(crate) used_ms: u64,
}

/// The identity of the file from which an embedded image was created, to detect changes without reading it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmbeddedSource {
    pub(crate) id: Digest,
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) size_bytes: u64,
    pub(crate) modified_ns: i128,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Tables {
    pub(crate) images: BTreeMap<Digest, ImageRecord>,
    /// Complete references, with tags or with digests.
    pub(crate) references: BTreeMap<String, Digest>,
    #[serde(default)]
    pub(crate) embedded: BTreeMap<String, EmbeddedSource>,
}

/// The index in memory, and the path of its file.
#[derive(Debug)]
pub(crate) struct Index {
    path: PathBuf,
    tables: Tables,
    /// Notified after each change.
    changes: watch::Sender<()>,
}

impl Index {
    pub(crate) fn open(path: &Path, changes: watch::Sender<()>) -> Result<Self, Error> {
        let tables = match disk::read_if_present(path)? {
            None => Tables::default(),
            Some(bytes) => {
                format_version::record::check(&bytes)
                    .map_err(|source| Error::NewerFormat { path: path.to_owned(), source })?;
                serde_json::from_slice(&bytes)
                    .map_err(|error| Error::Damaged { path: path.to_owned(), reason: error.to_string() })?
            }
        };
        // After an error, the next change creates it.
        let _ = disk_space::reserve_spare(path);
        Ok(Self { path: path.to_owned(), tables, changes })
    }

    pub(crate) fn tables(&self) -> &Tables {
        &self.tables
    }

    /// Modifies the tables and writes the file. If writing fails, the tables are unchanged. Removals need no free space.
    pub(crate) fn update<T>(&mut self, change: impl FnOnce(&mut Tables) -> T) -> Result<T, disk::Error> {
        let mut tables = self.tables.clone();
        let result = change(&mut tables);
        let bytes = serde_json::to_vec_pretty(&tables).expect("tables of texts and numbers are always JSON");
        disk_space::replace_with_spare(&self.path, &bytes)
            .map_err(|error| disk::disk_error("write", &self.path)(error.source))?;
        self.tables = tables;
        self.changes.send_replace(());
        Ok(result)
    }
}

impl Tables {
    pub(crate) fn references_of(&self, id: Digest) -> Vec<Reference> {
        let matching = self.references.iter().filter(|(_, target)| **target == id);
        matching.filter_map(|(name, _)| name.parse().ok()).collect()
    }

    pub(crate) fn layers_in_use(&self) -> BTreeSet<Digest> {
        self.images.values().flat_map(|record| record.layers.iter().copied()).collect()
    }
}
