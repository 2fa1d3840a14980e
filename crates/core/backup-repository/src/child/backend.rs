//! The files of a repository, for `rustic_core`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

use bytes::Bytes;
use rustic_core::{BytesList, FileType, Id, ReadBackend, RusticError, RusticResult, WriteBackend};
use sha2::{Digest, Sha256};

use super::lock;
use super::process::{fail, own_files};
use super::tree_cache::TreeCache;
use crate::error::optional;
use crate::storage::{ByteRange, Storage};
use crate::{Error, ErrorKind};

pub const CONFIG: &str = "config";
const MAX_VERIFICATION_ATTEMPTS: usize = 5;

pub struct Backend {
    pub storage: Storage,
    /// The snapshots without which a listing is an error.
    pub required: OnceLock<Vec<Id>>,
    /// Whether the index is listed as empty.
    pub hides_index: AtomicBool,
    /// What `rustic_core` reads instead of these files of the index.
    pub index_overrides: Mutex<BTreeMap<Id, Bytes>>,
    /// The path and content of the last snapshot that `rustic_core` has saved.
    pending_snapshot: Mutex<Option<(String, Bytes)>>,
    /// The files of the index that any listing has had during this attempt of a verification.
    listed_index: Mutex<BTreeSet<Id>>,
    tree_cache: TreeCache,
    /// `rustic_core` lists and reads this file for each handle of the repository.
    config: OnceLock<Bytes>,
}

pub fn path(kind: FileType, id: &Id) -> String {
    let id = id.to_hex();
    let id = id.as_str();
    match kind {
        FileType::Config => CONFIG.to_owned(),
        FileType::Pack => format!("data/{}/{id}", &id[..2]),
        FileType::Index | FileType::Key | FileType::Snapshot => format!("{}/{id}", kind.dirname()),
    }
}

/// Returns the name of a file with this content.
pub fn digest(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}

impl Backend {
    pub fn new(storage: Storage) -> Self {
        Self {
            storage,
            required: OnceLock::new(),
            hides_index: AtomicBool::new(false),
            index_overrides: Mutex::default(),
            pending_snapshot: Mutex::default(),
            listed_index: Mutex::default(),
            tree_cache: TreeCache::default(),
            config: OnceLock::new(),
        }
    }

    fn config(&self) -> Result<Bytes, Error> {
        if let Some(config) = self.config.get() {
            return Ok(config.clone());
        }
        let config = self.storage.read(CONFIG)?;
        Ok(self.config.get_or_init(|| config).clone())
    }

    pub fn files(&self, kind: FileType) -> Result<Vec<(Id, u32)>, Error> {
        if kind == FileType::Config {
            let config = optional(self.config())?;
            return Ok(config.iter().map(|config| (Id::default(), config.len() as u32)).collect());
        }
        let files = self.storage.files(kind.dirname())?.into_iter();
        let files: Vec<(Id, u32)> = files
            .filter_map(|(path, size)| Some((path.rsplit('/').next()?.parse::<Id>().ok()?, size as u32)))
            .collect();
        if kind == FileType::Snapshot
            && let Some(required) = self.required.get()
            && let Some(missing) = required.iter().find(|id| !files.iter().any(|(listed, _)| listed == *id))
        {
            return Err(Error::damaged(format!(
                "the listing of {} lacks snapshot {missing}",
                self.storage.name()
            )));
        }
        if kind == FileType::Index {
            let mut listed = self.listed_index.lock().unwrap_or_else(PoisonError::into_inner);
            listed.extend(files.iter().map(|(id, _)| *id));
        }
        Ok(files)
    }

    /// Repeats a verification whose findings a concurrent prune may have caused. `T::default()` means no findings.
    ///
    /// A full or read-only target takes no lock. But a prune removes the files of the index before their packs, and a
    /// save removes none, so findings are valid if all those files still exist.
    pub fn retry_if_pruned<T: Default + PartialEq>(
        &self,
        verify: impl Fn() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let take_listed =
            || std::mem::take(&mut *self.listed_index.lock().unwrap_or_else(PoisonError::into_inner));
        // A verification may list the snapshots before the index.
        self.files(FileType::Index)?;
        for _ in 0..MAX_VERIFICATION_ATTEMPTS {
            let result = verify();
            let has_findings = match &result {
                Ok(findings) => *findings != T::default(),
                Err(error) => error.kind == ErrorKind::Damaged,
            };
            if !has_findings {
                return result;
            }
            let listed: BTreeSet<Id> = take_listed();
            let current = BTreeMap::from_iter(self.files(FileType::Index)?);
            if listed.iter().all(|id| current.contains_key(id)) {
                return result;
            }
        }
        Err(Error::new(
            ErrorKind::Locked,
            format!("another process is pruning repository {}; try again later", self.storage.name()),
        ))
    }

    /// Reads a file and compares it with its name. A second attempt rules out a faulty transfer.
    pub fn read_verified(&self, kind: FileType, id: &Id) -> Result<Bytes, Error> {
        if kind == FileType::Config {
            return self.config();
        }
        let path = path(kind, id);
        for _ in 0..2 {
            let content = self.storage.read(&path)?;
            if digest(&content) == id.to_hex().as_str() {
                return Ok(content);
            }
        }
        Err(Error::damaged(format!("{}/{path} has a wrong checksum", self.storage.name())))
    }

    /// Writes the pending snapshot, which must be complete: later snapshots reuse its trees without a check.
    pub fn commit_snapshot(&self) -> Result<(), Error> {
        lock::check_held()?;
        let pending = self.pending_snapshot.lock().unwrap_or_else(PoisonError::into_inner).take();
        pending.map_or(Ok(()), |(path, content)| self.storage.write(&path, content))
    }

    fn write(&self, kind: FileType, path: String, content: Bytes) -> Result<(), Error> {
        lock::check_held()?;
        if kind == FileType::Config && self.storage.has(CONFIG)? {
            return Err(Error::new(
                ErrorKind::Locked,
                format!("another process has just created repository {}", self.storage.name()),
            ));
        }
        match kind {
            FileType::Snapshot => {
                *self.pending_snapshot.lock().unwrap_or_else(PoisonError::into_inner) = Some((path, content));
                Ok(())
            }
            FileType::Pack | FileType::Key => {
                self.storage.write(&path, content)?;
                own_files().unreferenced.push(path);
                Ok(())
            }
            FileType::Index | FileType::Config => {
                // A write that reports an error may still have taken place.
                own_files().unreferenced.clear();
                self.storage.write(&path, content)
            }
        }
    }
}

/// Passes on the errors that concern only this file, and ends the process for those of the target.
fn read_result(result: Result<Bytes, Error>) -> RusticResult<Bytes> {
    result.map_err(|error| {
        if !matches!(error.kind, ErrorKind::NotFound | ErrorKind::Damaged) {
            fail(error);
        }
        RusticError::with_source(rustic_core::ErrorKind::Backend, "cannot read a file", error)
    })
}

impl ReadBackend for Backend {
    fn location(&self) -> String {
        self.storage.name().to_owned()
    }

    fn list_with_size(&self, kind: FileType) -> RusticResult<Vec<(Id, u32)>> {
        if kind == FileType::Index && self.hides_index.load(Ordering::Relaxed) {
            return Ok(Vec::new());
        }
        self.files(kind).map_err(|error| fail(error))
    }

    fn read_full(&self, kind: FileType, id: &Id) -> RusticResult<Bytes> {
        let content = self.index_overrides.lock().unwrap_or_else(PoisonError::into_inner).get(id).cloned();
        content.map_or_else(|| read_result(self.read_verified(kind, id)), Ok)
    }

    fn read_partial(
        &self,
        kind: FileType,
        id: &Id,
        is_tree: bool,
        offset: u32,
        length: u32,
    ) -> RusticResult<Bytes> {
        if is_tree
            && let Some(pack) = self.tree_cache.get(id, || self.read_full(kind, id).ok())
            && let Some(tree) = pack.get(offset as usize..offset as usize + length as usize)
        {
            return Ok(pack.slice_ref(tree));
        }
        read_result(
            self.storage
                .read_range(&path(kind, id), ByteRange { offset: offset.into(), length: length.into() }),
        )
    }

    fn warmup_path(&self, kind: FileType, id: &Id) -> String {
        path(kind, id)
    }
}

impl WriteBackend for Backend {
    fn write_bytes(&self, kind: FileType, id: &Id, _cacheable: bool, content: BytesList) -> RusticResult<()> {
        let mut joined = Vec::with_capacity(content.size());
        for part in content.into_vec() {
            joined.extend_from_slice(&part);
        }
        self.write(kind, path(kind, id), joined.into()).map_err(|error| fail(error))
    }

    fn remove(&self, kind: FileType, id: &Id, _cacheable: bool) -> RusticResult<()> {
        lock::check_held().and_then(|()| self.storage.remove(&path(kind, id))).map_err(|error| fail(error))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::storage::MARKER;
    use crate::{Access, Location, Target};

    #[test]
    fn verification_is_repeated_while_a_prune_disturbs_it() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(MARKER), "").unwrap();
        let target =
            Target { location: Location::Directory(directory.path().to_owned()), access: Access::ReadWrite };
        let index = format!("index/{}", digest(b""));

        for (prunes, has_findings, expected) in [
            (0, true, (1, Ok(true))),
            (4, true, (5, Ok(true))),
            (5, true, (5, Err(ErrorKind::Locked))),
            (5, false, (1, Ok(false))),
        ] {
            let (backend, attempts) = (Backend::new(Storage::new(&target, None).unwrap()), Cell::new(0));

            let result = backend.retry_if_pruned(|| {
                if attempts.replace(attempts.get() + 1) < prunes {
                    backend.storage.write(&index, Bytes::new())?;
                    backend.files(FileType::Index)?;
                    backend.storage.remove(&index)?;
                }
                Ok(has_findings)
            });

            assert_eq!((attempts.get(), result.map_err(|error| error.kind)), expected);
        }
    }

    #[test]
    fn only_a_committed_snapshot_reaches_the_target() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(MARKER), "").unwrap();
        let target =
            Target { location: Location::Directory(directory.path().to_owned()), access: Access::ReadWrite };
        let backend = Backend::new(Storage::new(&target, None).unwrap());

        for name in ["incomplete", "complete"] {
            backend.write(FileType::Snapshot, format!("snapshots/{name}"), Bytes::new()).unwrap();
        }
        backend.commit_snapshot().unwrap();

        assert_eq!(backend.storage.files("snapshots").unwrap(), [("complete".to_owned(), 0)]);
    }
}
