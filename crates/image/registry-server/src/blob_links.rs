//! The repositories of blobs whose manifests have not followed yet.
//!
//! All repositories share their blobs. The links keep a deletion in one from breaking a push to another. They last as
//! long as the lease of their blob, and are therefore not stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use image_reference::{Digest, RepositoryName};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    Pushed,
    Deleted,
}

type Table = BTreeMap<Digest, BTreeMap<RepositoryName, Link>>;

#[derive(Debug, Default)]
pub(crate) struct BlobLinks(Mutex<Table>);

impl BlobLinks {
    pub(crate) fn set(&self, repository: &RepositoryName, digest: Digest, link: Link) {
        self.lock().entry(digest).or_default().insert(repository.clone(), link);
    }

    pub(crate) fn is_deleted(&self, repository: &RepositoryName, digest: Digest) -> bool {
        self.lock().get(&digest).and_then(|links| links.get(repository)) == Some(&Link::Deleted)
    }

    /// Removes a link. Returns `true` if no push to another repository needs the blob.
    pub(crate) fn remove(&self, repository: &RepositoryName, digest: Digest) -> bool {
        self.lock().get_mut(&digest).is_none_or(|links| {
            links.remove(repository);
            links.values().all(|link| *link == Link::Deleted)
        })
    }

    pub(crate) fn retain(&self, digests: &BTreeSet<Digest>) {
        self.lock().retain(|digest, _| digests.contains(digest));
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
