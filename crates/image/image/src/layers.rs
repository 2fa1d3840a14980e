//! The unpacked layers on disk, which images share.
//!
//! `layers/NUMBER/fs` is a lower directory of overlayfs. Next to it are `skeleton`, from which the tar stream is
//! reassembled, `layer.json`, and sometimes `parents` ([`crate::parent_directories`]). The directories have short names because the options of a mount, with all lower
//! directories, must fit into one page.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use registry_client::{Digest, Digester};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::disk::{self, StagingDirectory, disk_error};
use crate::layer_blob;
pub(crate) use crate::layer_blob::LayerBlob;
use crate::parent_directories::ParentDirectories;
use crate::tar_split;
use crate::unpack::UnpackedLayer;

pub(crate) const FS_DIRECTORY: &str = "fs";
pub(crate) const SKELETON_FILE: &str = "skeleton";
const RECORD_FILE: &str = "layer.json";

/// The content of `layer.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LayerRecord {
    diff_id: Digest,
    size_bytes: u64,
    tar_bytes: u64,
    #[serde(rename = "packed", default, skip_serializing_if = "Vec::is_empty")]
    blobs: Vec<LayerBlob>,
}

#[derive(Debug, Clone)]
pub(crate) struct Layer {
    pub(crate) diff_id: Digest,
    /// The directory that contains `fs` and `skeleton`.
    pub(crate) directory: PathBuf,
    pub(crate) size_bytes: u64,
    pub(crate) tar_bytes: u64,
    /// The known blobs with the content of this layer; the most recent one is the last.
    pub(crate) blobs: Vec<LayerBlob>,
    pub(crate) parents: Arc<ParentDirectories>,
}

impl Layer {
    pub(crate) fn files(&self) -> PathBuf {
        self.directory.join(FS_DIRECTORY)
    }

    /// Reassembles the tar stream from which the layer was unpacked. Fails at the end if its digest differs.
    pub(crate) fn write_tar(&self, out: impl Write) -> io::Result<()> {
        let mut hashing = HashingWriter { out, digester: self.diff_id.digester() };
        self.reassemble(&mut hashing)?;
        if hashing.digester.finish() == self.diff_id {
            return Ok(());
        }
        let text = format!(
            "layer {} cannot be reassembled with its digest: it contains a path twice, or its files were modified; \
             in that case, {}",
            self.diff_id.short(),
            tar_split::REPAIR_ADVICE
        );
        Err(io::Error::new(io::ErrorKind::InvalidData, text))
    }

    /// Reassembles the tar stream without verifying its digest.
    pub(crate) fn reassemble(&self, out: impl Write) -> io::Result<()> {
        let skeleton = fs::File::open(self.directory.join(SKELETON_FILE))?;
        tar_split::reassemble(skeleton, &self.files(), out)
    }

    fn record(&self) -> Vec<u8> {
        let Self { diff_id, directory: _, size_bytes, tar_bytes, blobs, parents: _ } = self.clone();
        let record = LayerRecord { diff_id, size_bytes, tar_bytes, blobs };
        serde_json::to_vec(&record).expect("a record of digests and numbers is always JSON")
    }
}

struct HashingWriter<W> {
    out: W,
    digester: Digester,
}

impl<W: Write> Write for HashingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.out.write(bytes)?;
        self.digester.update(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// The layers in one root directory.
#[derive(Debug)]
pub(crate) struct Layers {
    directory: PathBuf,
    staging: PathBuf,
    state: Mutex<State>,
    /// Notified when layers are added or removed.
    changes: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    layers: BTreeMap<Digest, Layer>,
    next_number: u64,
    /// Number of pins per layer. Pinned layers are not removed.
    pins: HashMap<Digest, usize>,
    /// Layers that may not have been written to disk yet.
    unsynced: BTreeSet<Digest>,
    /// Directories without a valid `layer.json`.
    unreadable: Vec<PathBuf>,
    /// Locks that ensure that each layer is fetched only once at a time.
    fetch_locks: HashMap<Digest, Weak<tokio::sync::Mutex<()>>>,
}

/// A guard that protects a layer from removal until an image refers to it.
#[derive(Debug)]
pub(crate) struct Pin {
    layers: Arc<Layers>,
    diff_id: Digest,
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut state = self.layers.lock_state();
        if let Some(count) = state.pins.get_mut(&self.diff_id) {
            *count -= 1;
            if *count == 0 {
                state.pins.remove(&self.diff_id);
            }
        }
    }
}

impl Layers {
    /// Reads the existing layers. Directories without a valid `layer.json` are kept until it is known that no image
    /// needs them.
    pub(crate) fn open(
        directory: PathBuf,
        staging: PathBuf,
        changes: watch::Sender<()>,
    ) -> Result<Self, disk::Error> {
        disk::create_directory(&directory)?;
        let mut state = State::default();
        for found in fs::read_dir(&directory).map_err(disk_error("read", &directory))? {
            let path = found.map_err(disk_error("read", &directory))?.path();
            let number =
                path.file_name().and_then(|name| name.to_str()).and_then(|name| name.parse::<u64>().ok());
            // Numbers of invalid directories are not used again.
            state.next_number = state.next_number.max(number.map_or(0, |number| number + 1));
            let record = fs::read(path.join(RECORD_FILE)).ok();
            if let Some(Err(error)) = record.as_deref().map(format_version::record::check) {
                // Unlike the leftovers of a crash, it is never removed.
                tracing::error!(%error, path = %path.display(), "a layer cannot be used");
                continue;
            }
            let record = record.and_then(|bytes| serde_json::from_slice::<LayerRecord>(&bytes).ok());
            let (Some(_), Some(record)) = (number, record) else {
                state.unreadable.push(path);
                continue;
            };
            let LayerRecord { diff_id, size_bytes, tar_bytes, blobs } = record;
            let parents = Arc::new(ParentDirectories::open(&path));
            state
                .layers
                .insert(diff_id, Layer { diff_id, directory: path, size_bytes, tar_bytes, blobs, parents });
        }
        Ok(Self { directory, staging, state: Mutex::new(state), changes })
    }

    /// Removes the directories without a valid `layer.json`. Must only be called if all images have all their layers:
    /// then these directories are leftovers of a crash.
    pub(crate) fn remove_unreadable(&self) -> Result<(), disk::Error> {
        let unreadable = std::mem::take(&mut self.lock_state().unreadable);
        for path in unreadable {
            tracing::warn!(path = %path.display(), "removing an unused layer without a valid layer.json");
            fs::remove_dir_all(&path).map_err(disk_error("remove", &path))?;
        }
        Ok(())
    }

    /// A poisoned lock is safe to use: each change is a single call.
    fn lock_state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self, diff_id: Digest) -> Option<Layer> {
        self.lock_state().layers.get(&diff_id).cloned()
    }

    pub(crate) fn pin(self: &Arc<Self>, diff_id: Digest) -> Pin {
        *self.lock_state().pins.entry(diff_id).or_default() += 1;
        Pin { layers: Arc::clone(self), diff_id }
    }

    /// Returns the lock to hold while fetching a layer.
    pub(crate) fn fetch_lock(&self, diff_id: Digest) -> Arc<tokio::sync::Mutex<()>> {
        let mut state = self.lock_state();
        state.fetch_locks.retain(|_, lock| lock.strong_count() > 0);
        if let Some(lock) = state.fetch_locks.get(&diff_id).and_then(Weak::upgrade) {
            return lock;
        }
        let lock = Arc::new(tokio::sync::Mutex::new(()));
        state.fetch_locks.insert(diff_id, Arc::downgrade(&lock));
        lock
    }

    /// Creates a temporary directory into which a layer can be unpacked.
    pub(crate) fn create_staging(&self) -> Result<StagingDirectory, disk::Error> {
        let staging = StagingDirectory::create(&self.staging)?;
        disk::create_directory(&staging.path().join(FS_DIRECTORY))?;
        Ok(staging)
    }

    /// Moves an unpacked layer to its permanent directory. If the layer already exists, the new copy is discarded.
    ///
    /// Does not wait until the files are written to disk. Layers that no image refers to are removed at the next start.
    pub(crate) fn commit(
        self: &Arc<Self>,
        staging: StagingDirectory,
        unpacked: UnpackedLayer,
        blob: Option<LayerBlob>,
    ) -> Result<(Layer, Pin), disk::Error> {
        let UnpackedLayer { diff_id, tar_bytes, size_bytes } = unpacked;
        let blobs = blob.into_iter().collect();
        let directory = staging.path().to_owned();
        let mut layer = Layer { diff_id, directory, size_bytes, tar_bytes, blobs, parents: Arc::default() };
        let path = layer.directory.join(RECORD_FILE);
        fs::write(&path, layer.record()).map_err(disk_error("write", &path))?;
        // The pin comes first, so that the layer is never without protection from removal.
        let pin = self.pin(diff_id);
        let mut state = self.lock_state();
        if let Some(existing) = state.layers.get(&diff_id) {
            return Ok((existing.clone(), pin));
        }
        layer.directory = self.directory.join(state.next_number.to_string());
        staging.persist(&layer.directory)?;
        state.next_number += 1;
        state.layers.insert(diff_id, layer.clone());
        state.unsynced.insert(diff_id);
        self.changes.send_replace(());
        Ok((layer, pin))
    }

    /// Returns the size of the files in each layer.
    pub(crate) fn sizes(&self) -> BTreeMap<Digest, u64> {
        self.lock_state().layers.values().map(|layer| (layer.diff_id, layer.size_bytes)).collect()
    }

    /// Records a blob with the content of a layer, or another repository that has it.
    pub(crate) fn record_blob(&self, diff_id: Digest, blob: LayerBlob) -> Result<(), disk::Error> {
        let mut state = self.lock_state();
        let Some(layer) = state.layers.get_mut(&diff_id) else { return Ok(()) };
        let mut updated = layer.clone();
        if !layer_blob::merge(&mut updated.blobs, blob) {
            return Ok(());
        }
        disk::write_atomically(&layer.directory.join(RECORD_FILE), &updated.record())?;
        *layer = updated;
        Ok(())
    }

    /// Ensures that layers are written to disk before an image refers to them.
    ///
    /// Uses a single `syncfs(2)`: one `fsync(2)` per file would be much slower.
    pub(crate) fn sync(&self, diff_ids: &[Digest]) -> Result<(), disk::Error> {
        let unsynced = self.lock_state().unsynced.clone();
        if diff_ids.iter().all(|diff_id| !unsynced.contains(diff_id)) {
            return Ok(());
        }
        disk::sync_file_system(&self.directory)?;
        self.lock_state().unsynced.retain(|diff_id| !unsynced.contains(diff_id));
        Ok(())
    }

    /// Unregisters the layers that are neither in `keep` nor pinned. Returns them with the directories that remain to
    /// be deleted.
    pub(crate) fn unregister_unused(
        &self,
        keep: &BTreeSet<Digest>,
    ) -> Result<Vec<(Layer, StagingDirectory)>, disk::Error> {
        let mut state = self.lock_state();
        let is_unused = |diff_id: &Digest| !keep.contains(diff_id) && !state.pins.contains_key(diff_id);
        let unused: Vec<Layer> =
            state.layers.values().filter(|layer| is_unused(&layer.diff_id)).cloned().collect();
        let mut removed = Vec::new();
        for layer in unused {
            // Unlike a move, this needs no free space. After a crash, the next start removes the rest.
            disk::remove_if_present(&layer.directory.join(RECORD_FILE))?;
            let trash = StagingDirectory::from_existing(layer.directory.clone());
            state.layers.remove(&layer.diff_id);
            state.unsynced.remove(&layer.diff_id);
            removed.push((layer, trash));
        }
        if !removed.is_empty() {
            self.changes.send_replace(());
        }
        Ok(removed)
    }
}
