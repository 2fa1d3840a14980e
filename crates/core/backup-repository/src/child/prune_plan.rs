//! Plans a prune that keeps both a tree and a data blob with equal content.
//!
//! `rustic_core` identifies blobs without their types, and would delete one of the two as a duplicate. It keeps packs
//! whose time is in the future, so it is given an index in which the packs of such blobs have that time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;

use bytes::Bytes;
use rustic_core::jiff::Timestamp;
use rustic_core::repofile::{BlobType, IndexFile, IndexId};
use rustic_core::{BlobId, FileType, Id, PruneOptions, PrunePlan};

use super::repository::OpenRepository;
use super::{lock, map_concurrently};
use crate::Error;

/// The start of the year 3000. restic ignores the times of packs.
const FUTURE_SECONDS: i64 = 32_503_680_000;

/// Needs the exclusive lock.
pub fn create(repository: &OpenRepository, options: &PruneOptions) -> Result<PrunePlan, Error> {
    let files = changed_index_files(repository)?;
    *repository.backend.index_overrides.lock().unwrap_or_else(PoisonError::into_inner) = files;
    let plan = repository.rustic.prune_plan(options);
    repository.backend.index_overrides.lock().unwrap_or_else(PoisonError::into_inner).clear();
    Ok(plan?)
}

fn changed_index_files(repository: &OpenRepository) -> Result<BTreeMap<Id, Bytes>, Error> {
    let listed = repository.backend.files(FileType::Index)?;
    let files = map_concurrently(&listed, |(id, _)| {
        repository.rustic.get_file::<IndexFile>(&IndexId::from(*id)).map_err(Error::from)
    });
    let files = files.into_iter().collect::<Result<Vec<IndexFile>, Error>>()?;
    let is_unused = repository.backend.files(FileType::Snapshot)?.is_empty();
    let ambiguous = if is_unused { BTreeSet::new() } else { ids_of_both_types(&files) };
    let future = Timestamp::from_second(FUTURE_SECONDS).map_err(Error::other)?;
    let mut changed = BTreeMap::new();
    for ((id, _), mut file) in listed.into_iter().zip(files) {
        let mut is_changed = false;
        for pack in &mut file.packs {
            let is_kept = pack.blobs.iter().any(|blob| ambiguous.contains(&blob.id));
            // An earlier prune may have stored the time.
            if is_kept != (pack.time == Some(future)) {
                pack.time = is_kept.then_some(future);
                is_changed = true;
            }
        }
        if is_changed {
            changed.insert(id, lock::encode(&lock::cipher(repository), &file)?);
        }
    }
    Ok(changed)
}

fn ids_of_both_types(files: &[IndexFile]) -> BTreeSet<BlobId> {
    let packs = files.iter().flat_map(|file| file.packs.iter().chain(&file.packs_to_delete));
    let blobs = packs.flat_map(|pack| &pack.blobs);
    let trees: BTreeSet<BlobId> =
        blobs.clone().filter(|blob| blob.tpe == BlobType::Tree).map(|blob| blob.id).collect();
    blobs.filter(|blob| blob.tpe == BlobType::Data && trees.contains(&blob.id)).map(|blob| blob.id).collect()
}
