//! Blobs as files, named by their digests.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use bytes::Bytes;
use image_reference::Digest;
use tokio::sync::watch;

use crate::blocking::run_blocking;
use crate::content::stream_file;
use crate::garbage_collection::RemovedBlobs;
use crate::peers::BlobContent;
use crate::upload::{UploadId, UploadSession};

/// A store of blobs in a directory: complete ones in `blobs/sha256/HEX`, uploads in progress in `uploads/ID`.
///
/// Clones share the same store; no other may use the directory at the same time. The time of modification of a blob is
/// the start of its lease, or 1970 if it has none.
#[derive(Debug, Clone)]
pub struct BlobStore {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    blobs: PathBuf,
    uploads: PathBuf,
    sessions: Mutex<HashMap<UploadId, Arc<UploadSession>>>,
    digests: Mutex<BTreeSet<Digest>>,
    changes: watch::Sender<()>,
    /// Held while a blob is removed, added or opened, so that none is removed just after a client has found it. It has the
    /// blobs of the manifests that were stored since the last collection began, which that may not have seen.
    removal: Mutex<BTreeSet<Digest>>,
}

/// Whether an access protects a blob from garbage collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lease {
    /// It does, as a client may refer to the blob in a manifest.
    Renew,
    None,
}

/// An error of the blob store.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    #[error("{action} {}", .path.display())]
    File {
        /// The operation that failed, such as `write`.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// The upload was completed, canceled or removed, or never existed.
    #[error("there is no upload {0}")]
    UnknownUpload(String),
    #[error("the content has the digest {actual}, but {expected} was expected")]
    DigestMismatch { expected: Box<Digest>, actual: Box<Digest> },
    #[error("copy {digest} from another node")]
    Copy { digest: Digest, source: io::Error },
    #[error("read the manifest {digest}")]
    ReadManifest { digest: Digest, source: io::Error },
}

pub(crate) fn file_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> BlobError + use<> {
    let path = path.to_owned();
    move |source| BlobError::File { action, path, source }
}

/// Converts the error of a missing file to `None`.
pub(crate) fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

impl BlobStore {
    /// Opens the store in a root directory, which is created if necessary.
    pub async fn open(root: &Path) -> Result<Self, BlobError> {
        let (blobs, uploads) = (root.join("blobs/sha256"), root.join("uploads"));
        run_blocking(move || {
            for directory in [&blobs, &uploads] {
                fs::create_dir_all(directory).map_err(file_error("create directory", directory))?;
            }
            let digests = Mutex::new(read_digests(&blobs)?);
            let (sessions, changes, removal) = (Mutex::default(), watch::Sender::default(), Mutex::default());
            Ok(Self { inner: Arc::new(Inner { blobs, uploads, sessions, digests, changes, removal }) })
        })
        .await
    }

    /// Returns the digests of all blobs.
    pub fn digests(&self) -> BTreeSet<Digest> {
        self.lock_digests().clone()
    }

    /// Returns a receiver that is notified when a blob was added or removed.
    pub fn watch(&self) -> watch::Receiver<()> {
        self.inner.changes.subscribe()
    }

    fn lock_digests(&self) -> MutexGuard<'_, BTreeSet<Digest>> {
        self.inner.digests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record_added(&self, digest: Digest) {
        self.lock_digests().insert(digest);
        self.inner.changes.send_replace(());
    }

    fn record_removed(&self, digest: Digest) {
        self.lock_digests().remove(&digest);
        self.inner.changes.send_replace(());
    }

    fn blob_path(&self, digest: Digest) -> PathBuf {
        self.inner.blobs.join(digest.hex())
    }

    pub(crate) fn uploads(&self) -> &Path {
        &self.inner.uploads
    }

    pub(crate) fn sessions(&self) -> MutexGuard<'_, HashMap<UploadId, Arc<UploadSession>>> {
        self.inner.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_removal(&self) -> MutexGuard<'_, BTreeSet<Digest>> {
        self.inner.removal.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens a blob of this node for reading. Returns it with its size, or `None` if it is missing.
    pub(crate) async fn read(&self, digest: Digest, lease: Lease) -> Result<Option<(File, u64)>, BlobError> {
        let store = self.clone();
        run_blocking(move || store.read_blocking(digest, lease)).await
    }

    /// Returns the content of a blob of this node, or `None` if it is missing.
    pub async fn stream(&self, digest: Digest) -> Result<Option<BlobContent>, BlobError> {
        let opened = self.read(digest, Lease::None).await?;
        Ok(opened.map(|(file, size_bytes)| BlobContent { size_bytes, stream: stream_file(file, size_bytes) }))
    }

    fn read_blocking(&self, digest: Digest, lease: Lease) -> Result<Option<(File, u64)>, BlobError> {
        let path = self.blob_path(digest);
        let _removal = self.lock_removal();
        let opened = File::open(&path).and_then(|file| {
            if lease == Lease::Renew {
                file.set_modified(SystemTime::now())?;
            }
            let size_bytes = file.metadata()?.len();
            Ok((file, size_bytes))
        });
        if_present(opened).map_err(file_error("open", &path))
    }

    /// Stores a small blob.
    pub(crate) async fn write(&self, content: Bytes, lease: Lease) -> Result<Digest, BlobError> {
        let digest = Digest::of(&content);
        let (stored, expected) = (self.read(digest, lease).await?, content.clone());
        let is_intact =
            run_blocking(move || stored.is_some_and(|(file, _)| has_content(file, &expected))).await;
        if !is_intact {
            let upload = self.start_upload().await?;
            upload.append(content).await?.commit(digest, lease).await?;
        }
        Ok(digest)
    }

    /// Makes a complete and verified upload a blob. It replaces a stored copy, which may be damaged.
    pub(crate) fn publish(
        &self,
        file: &File,
        path: &Path,
        digest: Digest,
        lease: Lease,
    ) -> Result<(), BlobError> {
        file.sync_all().map_err(file_error("write", path))?;
        let target = self.blob_path(digest);
        let removal = self.lock_removal();
        let leased_at = match lease {
            Lease::Renew => SystemTime::now(),
            // The lease of a stored copy has to remain.
            Lease::None => if_present(fs::metadata(&target).and_then(|metadata| metadata.modified()))
                .map_err(file_error("read", &target))?
                .unwrap_or(SystemTime::UNIX_EPOCH),
        };
        file.set_modified(leased_at).map_err(file_error("write", path))?;
        fs::rename(path, &target).map_err(file_error("write", &target))?;
        self.record_added(digest);
        drop(removal);
        let synced = File::open(&self.inner.blobs).and_then(|directory| directory.sync_all());
        synced.map_err(file_error("sync", &self.inner.blobs))
    }

    /// Removes a blob. Returns `false` if it is missing.
    pub(crate) async fn remove(&self, digest: Digest) -> Result<bool, BlobError> {
        let (store, path) = (self.clone(), self.blob_path(digest));
        run_blocking(move || {
            let _removal = store.lock_removal();
            let removed = if_present(fs::remove_file(&path)).map_err(file_error("remove", &path))?;
            store.record_removed(digest);
            Ok(removed.is_some())
        })
        .await
    }

    /// Ends the leases of blobs, after a manifest that needs them was added to its repository.
    pub(crate) async fn release(&self, digests: Vec<Digest>) {
        let store = self.clone();
        run_blocking(move || {
            let mut referenced = store.lock_removal();
            for digest in digests {
                referenced.insert(digest);
                // After an error, the lease expires by itself.
                let _ = File::open(store.blob_path(digest))
                    .and_then(|file| file.set_modified(SystemTime::UNIX_EPOCH));
            }
        })
        .await;
    }

    /// Must be called before a collection lists the manifests.
    pub(crate) fn begin_collection(&self) {
        self.lock_removal().clear();
    }

    pub(crate) async fn leased_since(&self, since: SystemTime) -> Result<BTreeSet<Digest>, BlobError> {
        let times = self.read_metadata(|metadata| metadata.modified()).await?;
        Ok(times.into_iter().filter(|(_, time)| *time >= since).map(|(digest, _)| digest).collect())
    }

    pub(crate) async fn sizes(&self) -> Result<BTreeMap<Digest, u64>, BlobError> {
        self.read_metadata(|metadata| Ok(metadata.len())).await
    }

    async fn read_metadata<T: Send + 'static>(
        &self,
        field: fn(fs::Metadata) -> io::Result<T>,
    ) -> Result<BTreeMap<Digest, T>, BlobError> {
        let store = self.clone();
        run_blocking(move || {
            let mut values = BTreeMap::new();
            for digest in store.digests() {
                let path = store.blob_path(digest);
                let value =
                    if_present(fs::metadata(&path).and_then(field)).map_err(file_error("read", &path))?;
                values.extend(value.map(|value| (digest, value)));
            }
            Ok(values)
        })
        .await
    }

    /// Removes the blobs that are neither reachable nor were leased since a time.
    pub(crate) async fn remove_unreachable(
        &self,
        reachable: BTreeSet<Digest>,
        since: SystemTime,
    ) -> Result<RemovedBlobs, BlobError> {
        let store = self.clone();
        run_blocking(move || {
            let mut removed = RemovedBlobs::default();
            for digest in store.digests().difference(&reachable) {
                if let Some(size_bytes) = store.remove_older(*digest, since)? {
                    removed.count += 1;
                    removed.size_bytes += size_bytes;
                }
            }
            Ok(removed)
        })
        .await
    }

    /// Removes a blob unless it was leased since a time. Returns its size if it was removed.
    fn remove_older(&self, digest: Digest, since: SystemTime) -> Result<Option<u64>, BlobError> {
        let path = self.blob_path(digest);
        let referenced = self.lock_removal();
        let removed = fs::metadata(&path).and_then(|metadata| {
            if metadata.modified()? >= since || referenced.contains(&digest) {
                return Ok(None);
            }
            fs::remove_file(&path)?;
            self.record_removed(digest);
            Ok(Some(metadata.len()))
        });
        Ok(if_present(removed).map_err(file_error("remove", &path))?.flatten())
    }
}

fn has_content(file: File, expected: &[u8]) -> bool {
    let mut actual = Vec::new();
    file.take(expected.len() as u64 + 1).read_to_end(&mut actual).is_ok() && actual == expected
}

fn read_digests(directory: &Path) -> Result<BTreeSet<Digest>, BlobError> {
    let names: io::Result<Vec<_>> =
        fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
    let names = names.map_err(file_error("read", directory))?;
    Ok(names.iter().filter_map(|name| Digest::from_hex(name.to_str()?)).collect())
}
