//! Reads the trees and blobs of snapshots.
//!
//! It takes no lock, so that it works on a full or read-only target. Pruning keeps packs for another 23 hours,
//! unless the target is full.

use std::sync::atomic::Ordering;
use std::sync::{OnceLock, PoisonError, RwLock};

use bytes::Bytes;
use rustic_core::repofile::{BlobType, Node};
use rustic_core::{BlobId, DataId, IndexedFullStatus, Repository, RusticResult};

use super::repository::{OpenRepository, parse_id};
use crate::{Error, ErrorKind};

type Indexed = Repository<IndexedFullStatus>;

pub struct Reader<'a> {
    repository: &'a OpenRepository,
    indexed: RwLock<Indexed>,
    quarantine: OnceLock<Option<Indexed>>,
}

impl<'a> Reader<'a> {
    pub fn new(repository: &'a OpenRepository) -> Result<Self, Error> {
        let load = || repository.reopen()?.to_indexed().map_err(Error::from);
        // A prune may replace the files of the index while they are read.
        let indexed = load().or_else(|_replaced| load()).or_else(|_damaged| {
            // Reads the headers of the packs instead.
            repository.backend.hides_index.store(true, Ordering::Relaxed);
            repository.reopen()?.to_indexed_checked().map_err(Error::from)
        })?;
        Ok(Self { repository, indexed: RwLock::new(indexed), quarantine: OnceLock::new() })
    }

    /// Reads from the repository, or else from the packs that a repair has moved or a prune has written meanwhile.
    fn read<T>(&self, read: impl Fn(&Indexed) -> RusticResult<T>) -> Result<T, Error> {
        let result = read(&self.indexed.read().unwrap_or_else(PoisonError::into_inner));
        result.or_else(|error| {
            let quarantine =
                self.quarantine.get_or_init(|| self.repository.quarantine().ok()?.rustic.to_indexed().ok());
            let moved = quarantine.as_ref().and_then(|indexed| read(indexed).ok());
            moved.or_else(|| self.read_with_new_index(&read)).ok_or_else(|| Error::from(error))
        })
    }

    fn read_with_new_index<T>(&self, read: &impl Fn(&Indexed) -> RusticResult<T>) -> Option<T> {
        let mut indexed = self.indexed.write().unwrap_or_else(PoisonError::into_inner);
        // Another thread may have loaded it.
        if let Ok(value) = read(&indexed) {
            return Some(value);
        }
        // The next round of a prune may replace that index too.
        let (value, current) = (0..3).find_map(|_| {
            let current = self.repository.reopen().ok()?.to_indexed().ok()?;
            let value = read(&current).ok()?;
            Some((value, current))
        })?;
        *indexed = current;
        Some(value)
    }

    pub fn blob(&self, id: &DataId) -> Result<Bytes, Error> {
        self.read(|indexed| indexed.get_blob_cached(&BlobId::from(id.into_inner()), BlobType::Data))
    }

    pub fn blob_size(&self, id: &DataId) -> Result<u64, Error> {
        self.read(|indexed| indexed.get_index_entry(id)).map(|entry| u64::from(entry.data_length()))
    }

    pub fn children(&self, directory: &Node) -> Result<Vec<Node>, Error> {
        let id = directory.subtree.ok_or_else(|| {
            Error::new(
                ErrorKind::NotFound,
                format!("{:?} is not a directory in the snapshot", directory.name),
            )
        })?;
        Ok(self.read(|indexed| indexed.get_tree(&id))?.nodes)
    }

    pub fn node(&self, snapshot: &str, path: &str) -> Result<Node, Error> {
        let mut node =
            Node { subtree: Some(self.repository.snapshot(parse_id(snapshot)?)?.tree), ..Node::default() };
        for name in path.trim_start_matches('/').split('/') {
            let child = self.children(&node)?.into_iter().find(|child| child.name().to_str() == Some(name));
            node = child.ok_or_else(|| no_file(snapshot, path))?;
        }
        Ok(node)
    }

    /// Returns the blobs of a regular file.
    pub fn content(&self, snapshot: &str, path: &str) -> Result<Vec<DataId>, Error> {
        let node = self.node(snapshot, path)?;
        if node.is_file() { Ok(node.content.unwrap_or_default()) } else { Err(no_file(snapshot, path)) }
    }
}

fn no_file(snapshot: &str, path: &str) -> Error {
    Error::new(ErrorKind::NotFound, format!("snapshot {snapshot:.8} has no file {path}"))
}
