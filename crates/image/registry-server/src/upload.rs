//! Uploads in progress. They survive disconnects and restarts.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use bytes::Bytes;
use image_reference::{Digest, Digester};
use tokio::sync::OwnedMutexGuard;
use tokio_util::sync::CancellationToken;

use crate::blob_store::{BlobError, BlobStore, Lease, file_error, if_present};
use crate::blocking::run_blocking;

const HASH_BUFFER_BYTES: usize = 256 << 10;

/// The id of an upload: 32 hex digits, chosen at random.
#[derive(Debug, Clone, PartialEq, Eq, Hash, derive_more::Display)]
pub(crate) struct UploadId(String);

impl UploadId {
    fn random() -> Self {
        Self(format!("{:032x}", rand::random::<u128>()))
    }
}

impl FromStr for UploadId {
    type Err = BlobError;

    fn from_str(text: &str) -> Result<Self, BlobError> {
        let is_lower_hex = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        if text.len() == 32 && text.bytes().all(is_lower_hex) {
            Ok(Self(text.to_owned()))
        } else {
            Err(BlobError::UnknownUpload(text.to_owned()))
        }
    }
}

/// What the requests of an upload share.
#[derive(Debug, Default)]
pub(crate) struct UploadSession {
    progress: Arc<tokio::sync::Mutex<Progress>>,
    /// Cancels the latest request of the upload.
    latest: Mutex<CancellationToken>,
}

/// The digest of the start of an upload, so that its content is not read again.
#[derive(Debug, Default)]
struct Progress {
    digester: Digester,
    size_bytes: u64,
}

impl UploadSession {
    /// Cancels the previous request. It may still wait for a client that has disconnected unnoticed.
    fn take_over(&self) -> CancellationToken {
        let next = CancellationToken::new();
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *latest, next.clone()).cancel();
        next
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    New,
    Existing,
}

/// Exclusive access to an upload, for one request.
#[derive(Debug)]
pub(crate) struct Upload {
    store: BlobStore,
    id: UploadId,
    path: PathBuf,
    file: File,
    progress: OwnedMutexGuard<Progress>,
    canceled: CancellationToken,
    /// Whether the upload is removed on drop.
    is_temporary: bool,
}

impl BlobStore {
    /// Starts an upload, which is removed on drop unless a client gets its id.
    pub(crate) async fn start_upload(&self) -> Result<Upload, BlobError> {
        self.open_upload(UploadId::random(), Origin::New).await
    }

    /// Continues an upload where the previous request ended.
    pub(crate) async fn resume_upload(&self, id: &UploadId) -> Result<Upload, BlobError> {
        self.open_upload(id.clone(), Origin::Existing).await
    }

    async fn open_upload(&self, id: UploadId, origin: Origin) -> Result<Upload, BlobError> {
        let session = self.sessions().entry(id.clone()).or_default().clone();
        let canceled = session.take_over();
        let mut progress = session.progress.clone().lock_owned().await;
        let (store, path) = (self.clone(), self.uploads().join(&id.0));
        run_blocking(move || {
            let is_new = origin == Origin::New;
            let mut file = match OpenOptions::new().read(true).append(true).create_new(is_new).open(&path) {
                Ok(file) => file,
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    store.sessions().remove(&id);
                    return Err(BlobError::UnknownUpload(id.0));
                }
                Err(error) => return Err(file_error("open", &path)(error)),
            };
            progress.catch_up(&mut file).map_err(file_error("read", &path))?;
            Ok(Upload { store, id, path, file, progress, canceled, is_temporary: is_new })
        })
        .await
    }

    /// Returns the number of uploads in progress, including those from before a restart.
    pub(crate) async fn count_uploads(&self) -> Result<usize, BlobError> {
        let directory = self.uploads().to_owned();
        run_blocking(move || {
            fs::read_dir(&directory).map(Iterator::count).map_err(file_error("read", &directory))
        })
        .await
    }

    /// Returns the size of the uploads in progress.
    pub(crate) async fn upload_bytes(&self) -> Result<u64, BlobError> {
        let directory = self.uploads().to_owned();
        run_blocking(move || {
            let entries = fs::read_dir(&directory).map_err(file_error("read", &directory))?;
            Ok(entries.filter_map(|entry| entry.ok()?.metadata().ok()).map(|metadata| metadata.len()).sum())
        })
        .await
    }

    /// Removes uploads that no request has continued since a time.
    pub(crate) async fn remove_abandoned_uploads(&self, since: SystemTime) -> Result<(), BlobError> {
        let store = self.clone();
        run_blocking(move || {
            let directory = store.uploads();
            for entry in fs::read_dir(directory).map_err(file_error("read", directory))? {
                let entry = entry.map_err(file_error("read", directory))?;
                let id = entry.file_name().to_str().and_then(|name| name.parse::<UploadId>().ok());
                let Some(id) = id else { continue };
                let removed = if_present(store.remove_if_abandoned(&id, &entry.path(), since));
                removed.map_err(file_error("remove", &entry.path()))?;
            }
            Ok(())
        })
        .await
    }

    fn remove_if_abandoned(&self, id: &UploadId, path: &Path, since: SystemTime) -> io::Result<()> {
        if fs::metadata(path)?.modified()? >= since {
            return Ok(());
        }
        let session = self.sessions().entry(id.clone()).or_default().clone();
        // A client may be connected, but silent. The upload is then removed the next time.
        session.take_over();
        if let Ok(_progress) = session.progress.try_lock()
            && fs::metadata(path)?.modified()? < since
        {
            fs::remove_file(path)?;
            self.sessions().remove(id);
        }
        Ok(())
    }
}

impl Progress {
    /// Hashes what the file has in addition, which is everything after a restart.
    fn catch_up(&mut self, file: &mut File) -> io::Result<()> {
        let size_bytes = file.metadata()?.len();
        if size_bytes == self.size_bytes {
            return Ok(());
        }
        file.seek(SeekFrom::Start(self.size_bytes))?;
        let mut rest = file.take(size_bytes.saturating_sub(self.size_bytes));
        let mut buffer = vec![0; HASH_BUFFER_BYTES];
        loop {
            match rest.read(&mut buffer)? {
                0 => return Ok(()),
                count => self.record(&buffer[..count]),
            }
        }
    }

    fn record(&mut self, bytes: &[u8]) {
        self.digester.update(bytes);
        self.size_bytes += bytes.len() as u64;
    }
}

impl Upload {
    pub(crate) fn id(&self) -> &UploadId {
        &self.id
    }

    /// Returns the number of bytes that were received.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.progress.size_bytes
    }

    /// Returns a token that is canceled when another request continues the upload.
    pub(crate) fn canceled(&self) -> CancellationToken {
        self.canceled.clone()
    }

    /// Keeps the upload for further requests.
    pub(crate) fn keep(mut self) -> Self {
        self.is_temporary = false;
        self
    }

    /// Cancels the upload.
    pub(crate) async fn remove(mut self) {
        self.is_temporary = true;
        // A large file takes a while.
        run_blocking(move || drop(self)).await;
    }

    /// Appends a chunk. After an error, as on a full disk, the upload is removed.
    ///
    /// If the future is dropped, the chunk is written nevertheless, and the next request waits for that.
    pub(crate) async fn append(mut self, chunk: Bytes) -> Result<Self, BlobError> {
        run_blocking(move || {
            if let Err(error) = self.file.write_all(&chunk) {
                self.is_temporary = true;
                return Err(file_error("write", &self.path)(error));
            }
            self.progress.record(&chunk);
            Ok(self)
        })
        .await
    }

    /// Completes the upload. If its content has another digest, it is removed.
    pub(crate) async fn commit(mut self, expected: Digest, lease: Lease) -> Result<(), BlobError> {
        run_blocking(move || {
            self.is_temporary = true;
            let actual = self.progress.digester.clone().finish();
            if actual != expected {
                return Err(BlobError::DigestMismatch { expected: expected.into(), actual: actual.into() });
            }
            self.store.publish(&self.file, &self.path, expected, lease)
        })
        .await
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if !self.is_temporary {
            return;
        }
        self.store.sessions().remove(&self.id);
        match fs::remove_file(&self.path) {
            Ok(()) => {}
            // It has become a blob.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(path = %self.path.display(), %error, "failed to remove an upload"),
        }
    }
}
