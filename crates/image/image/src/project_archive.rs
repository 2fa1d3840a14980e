//! Project archives: images that only the functions of this module find.
//!
//! Everybody can see the id of an archive in a spec. Its configuration is confidential, since it has the digest of the
//! layer, which any other image could name. So neither `resolve_image` nor `read_stored` returns an archive.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use model::ProjectArchive;
use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{UtimensatFlags, utimensat};
use nix::sys::time::TimeSpec;
use nix::time::{ClockId, clock_gettime};
use registry_client::{Digest, PullSource};

use crate::error::{Error, ErrorKind};
use crate::image::Image;
use crate::image_source::invalid_image;
use crate::index::Tables;
use crate::peers::Fallback;
use crate::progress::ProgressReporter;
use crate::store::{ImageStore, NewImage, run_blocking};
use crate::timestamp;

/// The time for which an archive is kept after its last use. A deployment writes its services within it.
const GRACE_PERIOD_MS: u64 = 60 * 60 * 1000;

impl ImageStore {
    /// Stores the tar file of an archive after verifying its digest, and offers it to other nodes. `base` is its
    /// lower layer, which an archive of the same stack has on this node.
    pub async fn add_project_archive(
        &self,
        archive: &ProjectArchive,
        base: Option<Digest>,
        tar: Bytes,
    ) -> Result<(), Error> {
        let (images, archive) = (self.clone(), archive.clone());
        run_blocking(move || {
            let (name, layer) = (archive.to_string(), Digest::of(&tar));
            let layers = Vec::from_iter(base.into_iter().chain([layer]));
            let config = archive
                .config(&layers)
                .ok_or_else(|| invalid_image(&name, "its content has another digest"))?;
            let pins = layers.iter().map(|layer| images.inner.layers.pin(*layer)).collect();
            images.unpack_layer(&tar[..], layer, &name, None)?;
            let (id, references) = (archive.digest(), vec![archive.reference().clone()]);
            images.register(NewImage { id, config: &config, manifest: None, index: None, references, pins })
        })
        .await?;
        self.inner.config.peers.announce().await;
        Ok(())
    }

    /// Returns an archive that this node has.
    pub fn project_archive(&self, archive: &ProjectArchive) -> Result<Image, Error> {
        let state = self.inner.lock_state();
        let id =
            state.index.tables().references.get(&archive.to_string()).filter(|id| **id == archive.digest());
        id.and_then(|id| self.build_image(&state, *id)).ok_or_else(|| lost(archive))
    }

    /// Returns an archive of this node or copies it from another one, and restarts its grace period. Asks no registry.
    pub async fn fetch_project_archive(&self, archive: &ProjectArchive) -> Result<Image, Error> {
        self.fetch_archive_with(archive, Fallback::None).await
    }

    /// Like [`Self::fetch_project_archive`], but waits for nodes that do not answer, since a task cannot upload the files.
    pub async fn fetch_archive_for_task(&self, archive: &ProjectArchive) -> Result<Image, Error> {
        self.fetch_archive_with(archive, Fallback::Retry).await
    }

    async fn fetch_archive_with(&self, archive: &ProjectArchive, fallback: Fallback) -> Result<Image, Error> {
        if self.project_archive(archive).is_ok()
            && let Err(error) = self.record_use(archive.digest()).await
        {
            // Tasks also start on a full disk.
            tracing::warn!(%archive, error = error.error_chain(), "cannot record the use of a project archive");
        }
        if let Ok(image) = self.project_archive(archive) {
            return Ok(image);
        }
        let config = self.read_from_any_node(archive.digest(), fallback).await;
        let config = config.filter(|config| ProjectArchive::from_config(config).as_ref() == Some(archive));
        // Without a manifest, the layer has no other source than nodes.
        let (name, config) = (archive.reference(), config.ok_or_else(|| lost(archive))?);
        let unused_registry = PullSource::new(name, None, self.registry_config());
        let source = self.complete_source(unused_registry, archive.digest(), None, None, config, None)?;
        match self.fetch_image(name, source, &ProgressReporter::none()).await {
            Err(Error::LayerNotDelivered(_)) => Err(lost(archive)),
            Err(error) if error.kind() == ErrorKind::NotFound => Err(lost(archive)),
            result => result.map(|(image, _)| image),
        }
    }

    /// Gives the files of a local archive the current time, except for those that containers see in the `running` images. Its
    /// tar streams, and thus its digest, stay the same.
    pub async fn renew_file_times(&self, archive: &ProjectArchive, running: &[Digest]) -> io::Result<()> {
        let layers = self.project_archive(archive).map_err(io::Error::other)?.layers;
        let running: Vec<Image> = {
            let state = self.inner.lock_state();
            running.iter().filter_map(|id| self.build_image(&state, *id)).collect()
        };
        let now = clock_gettime(ClockId::CLOCK_REALTIME)?;
        let renew = move || layers.iter().try_for_each(|layer| set_times(layer, &running, now));
        blocking_task::spawn_blocking(renew).await.map_err(io::Error::other)?
    }

    /// Returns `true` if a usable image or archive has this id.
    pub fn contains(&self, id: Digest) -> bool {
        self.build_image(&self.inner.lock_state(), id).is_some()
    }

    /// Returns `true` if the grace period of an archive has ended.
    pub fn has_expired_archives(&self) -> bool {
        !unneeded(self.inner.lock_state().index.tables(), &BTreeSet::new(), timestamp::now_ms()).is_empty()
    }

    /// Restarts the grace period of the `needed` archives, and removes the others once theirs has ended.
    pub async fn collect_archives(&self, mut needed: BTreeSet<Digest>) -> Result<(), Error> {
        let images = self.clone();
        run_blocking(move || {
            let (mut state, now_ms) = (images.inner.lock_state(), timestamp::now_ms());
            needed.extend(state.pinned_uses().map(|pinned| pinned.image));
            let removed = unneeded(state.index.tables(), &needed, now_ms);
            images.remove_with_references(&mut state, &removed)?;
            state.index.update(|tables| {
                let renewed = &tables.archives() & &needed;
                for (_, record) in tables.images.iter_mut().filter(|(id, _)| renewed.contains(*id)) {
                    record.used_ms = now_ms;
                }
            })?;
            drop(state);
            images.remove_unreferenced_blocking().map(drop)
        })
        .await
    }
}

impl Tables {
    /// Returns the ids of the images that are archives.
    pub(crate) fn archives(&self) -> BTreeSet<Digest> {
        self.references.iter().filter(|(name, id)| names_archive(name, **id)).map(|(_, id)| *id).collect()
    }

    pub(crate) fn is_archive(&self, id: Digest) -> bool {
        self.references.iter().any(|(name, target)| *target == id && names_archive(name, id))
    }
}

/// If running images have the layer, this changes only the paths that one of them replaces. Follows no symbolic link.
fn set_times(layer: &Path, running: &[Image], time: TimeSpec) -> io::Result<()> {
    let layers_above = |image: &Image| {
        let position = image.layers.iter().position(|it| it == layer)?;
        Some(image.layers[..position].to_vec())
    };
    let users: Vec<Vec<PathBuf>> = running.iter().filter_map(layers_above).collect();
    let is_replaced = |path: &Path| users.iter().flatten().any(|it| it.join(path).symlink_metadata().is_ok());
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(layer.join(&directory))? {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            if !users.is_empty() && !is_replaced(&path) {
                continue;
            }
            utimensat(AT_FDCWD, &entry.path(), &time, &time, UtimensatFlags::NoFollowSymlink)?;
            if entry.file_type()?.is_dir() {
                directories.push(path);
            }
        }
    }
    Ok(())
}

fn names_archive(name: &str, id: Digest) -> bool {
    ProjectArchive::parse(name).is_some_and(|archive| archive.digest() == id)
}

fn unneeded(tables: &Tables, needed: &BTreeSet<Digest>, now_ms: u64) -> Vec<Digest> {
    let is_expired = |id: &Digest| {
        tables.images.get(id).is_some_and(|record| now_ms.saturating_sub(record.used_ms) >= GRACE_PERIOD_MS)
    };
    tables.archives().difference(needed).copied().filter(is_expired).collect()
}

fn lost(archive: &ProjectArchive) -> Error {
    Error::ArchiveLost(archive.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::ImageRecord;

    #[test]
    fn archive_is_removed_once_it_is_unneeded_and_its_grace_period_has_ended() {
        let [old, recent, needed, image] = [1, 2, 3, 4].map(|byte| Digest::of(&[byte]));
        let mut tables = Tables::default();
        for (id, used_ms) in [(old, 0), (recent, 1), (needed, 0), (image, 0)] {
            tables
                .images
                .insert(id, ImageRecord { layers: Vec::new(), manifest: None, tagged_ms: 0, used_ms });
        }
        tables
            .references
            .extend([old, recent, needed].map(|id| (ProjectArchive::new("shop", id).to_string(), id)));

        assert_eq!(unneeded(&tables, &BTreeSet::from([needed]), GRACE_PERIOD_MS), [old]);
    }
}
