//! Reads the trees and blobs of snapshots.
//!
//! It takes no lock, so that it works on a full or read-only target. Pruning keeps packs for another 23 hours,
//! unless the target is full.

use std::sync::atomic::Ordering;
use std::sync::{OnceLock, PoisonError, RwLock};

use bytes::Bytes;
use rustic_core::repofile::{BlobType, Node};
use rustic_core::{BlobId, DataId, FileType, Id, IndexedFullStatus, ReadBackend, Repository, RusticResult};

use super::lock;
use super::repository::{OpenRepository, parse_id};
use crate::{Error, ErrorKind};

type Indexed = Repository<IndexedFullStatus>;

/// A longer gap between two blobs takes more time than another request.
const MAX_GAP_BYTES: u32 = 1 << 20;
/// It exceeds the packs that Drover writes. Those of restic may have 128 MiB.
const MAX_RANGE_BYTES: u32 = 32 << 20;

/// A data blob, ordered by its position in the repository.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackedBlob {
    pack: Id,
    start: u32,
    end: u32,
    id: DataId,
    is_compressed: bool,
    /// The size of its content.
    pub size_bytes: u32,
}

/// Splits sorted blobs into the ranges that one request each reads.
pub fn ranges(blobs: &[PackedBlob]) -> Vec<&[PackedBlob]> {
    let is_same_range = |a: &PackedBlob, b: &PackedBlob| {
        a.pack == b.pack
            && b.start.saturating_sub(a.end) <= MAX_GAP_BYTES
            && a.start / MAX_RANGE_BYTES == b.start / MAX_RANGE_BYTES
    };
    blobs.chunk_by(is_same_range).collect()
}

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

    pub fn locate(&self, id: &DataId) -> Result<PackedBlob, Error> {
        let entry = self.read(|indexed| indexed.get_index_entry(id))?;
        Ok(PackedBlob {
            pack: entry.pack.into_inner(),
            start: entry.location.offset,
            end: entry.location.offset.saturating_add(entry.location.length),
            id: *id,
            is_compressed: entry.location.uncompressed_length.is_some(),
            size_bytes: entry.data_length(),
        })
    }

    /// Returns the content of each blob in one of the [`ranges`]. Damaged and moved blobs are read on their own.
    pub fn blobs(&self, range: &[PackedBlob]) -> impl Iterator<Item = Result<Bytes, Error>> {
        let (first, last) = (range[0], range[range.len() - 1]);
        let length = last.end - first.start;
        let bytes =
            self.repository.backend.read_partial(FileType::Pack, &first.pack, false, first.start, length);
        let cipher = lock::cipher(self.repository);
        let decode = move |blob: &PackedBlob| {
            let position = (blob.start - first.start) as usize..(blob.end - first.start) as usize;
            let mut content = lock::decrypt(&cipher, bytes.as_ref().ok()?.get(position)?)?;
            if blob.is_compressed {
                content = zstd::bulk::decompress(&content, blob.size_bytes as usize).ok()?;
            }
            (content.len() == blob.size_bytes as usize).then(|| Bytes::from(content))
        };
        range.iter().map(move |blob| decode(blob).map_or_else(|| self.blob(&blob.id), Ok))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_ends_at_another_pack_a_long_gap_or_its_maximum_size() {
        let blob = |&(pack, start, end): &(u8, u32, u32)| PackedBlob {
            pack: Id::new([pack; 32]),
            start: start << 20,
            end: end << 20,
            id: DataId::default(),
            is_compressed: false,
            size_bytes: 0,
        };

        for (positions, expected) in [
            ([(1, 0, 1), (1, 1, 2), (1, 3, 4)], vec![3]),
            ([(1, 0, 1), (2, 1, 2), (2, 2, 3)], vec![1, 2]),
            ([(1, 0, 1), (1, 1, 2), (1, 4, 5)], vec![2, 1]),
            ([(1, 24, 30), (1, 30, 36), (1, 36, 42)], vec![2, 1]),
        ] {
            let blobs: Vec<PackedBlob> = positions.iter().map(blob).collect();

            let lengths: Vec<usize> = ranges(&blobs).iter().map(|range| range.len()).collect();

            assert_eq!(lengths, expected, "{positions:?}");
        }
    }
}
