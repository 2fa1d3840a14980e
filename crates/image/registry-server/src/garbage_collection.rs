//! Removal of manifests that were replaced, and of blobs that no manifest needs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use image_reference::Digest;

use crate::blob_store::BlobError;
use crate::content::Registry;
use crate::manifest::References;
use crate::retention::{Catalog, Graph, RepositoryState, Retention, closure};
use crate::tags::TagsError;

/// The time after which the usage is reported without knowing what is reclaimable.
const USAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time in which a client has to push the manifest after the first blob.
const PUSH_TIME: Duration = Duration::from_secs(60 * 60);
/// The time after which an upload that nobody continued is removed.
const UPLOAD_TIME: Duration = Duration::from_secs(24 * 60 * 60);

/// The result of a garbage collection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RemovedBlobs {
    pub count: u64,
    pub size_bytes: u64,
}

/// The disk usage of the registry on this node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    pub blobs: u64,
    /// The size of blobs and uploads.
    pub size_bytes: u64,
    /// What a collection with [`Retention::PRUNE_ALL`] removes.
    pub reclaimable: RemovedBlobs,
}

/// An error of garbage collection.
#[derive(Debug, thiserror::Error)]
pub enum GarbageCollectionError {
    #[error(transparent)]
    Blob(#[from] BlobError),
    #[error(transparent)]
    Tags(#[from] TagsError),
}

/// The manifests of all repositories, with the references of those that can be read.
struct Snapshot {
    catalog: Catalog,
    contents: BTreeMap<Digest, References>,
}

impl Snapshot {
    fn garbage(&self, repository: &RepositoryState, retention: Retention, now: SystemTime) -> Vec<Digest> {
        Graph::new(repository, &self.contents).garbage(&self.catalog.pinned, retention, now)
    }

    /// Returns these manifests, and all content that they need.
    ///
    /// One that cannot be read needs nothing here: the node that has received it has all its blobs.
    fn reachable(&self, manifests: Vec<Digest>) -> BTreeSet<Digest> {
        let children = |digest| {
            self.contents.get(&digest).into_iter().flat_map(|found| &found.manifests).copied().collect()
        };
        let manifests = closure(manifests, children);
        let contents = manifests.iter().filter_map(|digest| self.contents.get(digest));
        let blobs = contents.flat_map(|references| references.blobs.iter().chain(&references.foreign_blobs));
        blobs.chain(&manifests).copied().collect()
    }
}

fn remaining(repository: &RepositoryState, deleted: Vec<Digest>) -> impl Iterator<Item = Digest> {
    let deleted = BTreeSet::from_iter(deleted);
    repository.manifests.keys().copied().filter(move |digest| !deleted.contains(digest))
}

impl Registry {
    /// Calls [`prune`](Self::prune) with the retention that applies without a request of a user.
    pub async fn collect_garbage(&self, now: SystemTime) -> Result<RemovedBlobs, GarbageCollectionError> {
        self.prune(Retention::AUTOMATIC, now).await
    }

    /// Deletes expired manifests from their repositories. Then removes the blobs of this node that no manifest needs, and
    /// uploads that nobody continued for a day.
    ///
    /// Content that a client has uploaded or found in the last hour remains until its manifest has followed.
    pub async fn prune(
        &self,
        retention: Retention,
        now: SystemTime,
    ) -> Result<RemovedBlobs, GarbageCollectionError> {
        let _only_collection = self.collection.lock().await;
        self.blobs.remove_abandoned_uploads(now - UPLOAD_TIME).await?;
        self.blobs.begin_collection();
        let leased = self.blobs.leased_since(now - PUSH_TIME).await?;
        self.links.retain(&leased);
        if self.blobs.digests().is_empty() {
            return Ok(RemovedBlobs::default());
        }
        let snapshot = self.snapshot(leased).await?;
        let (mut kept, mut failure) = (Vec::new(), None);
        for repository in &snapshot.catalog.repositories {
            let garbage = snapshot.garbage(repository, retention, now);
            let mut deleted = Vec::new();
            if !garbage.is_empty() && failure.is_none() {
                match self.tags.delete_unused(repository, &garbage).await {
                    Ok(true) => deleted = garbage,
                    Ok(false) => {}
                    Err(error) => failure = Some(error),
                }
            }
            kept.extend(remaining(repository, deleted));
        }
        let removed = self.blobs.remove_unreachable(snapshot.reachable(kept), now - PUSH_TIME).await?;
        failure.map_or(Ok(removed), |error| Err(error.into()))
    }

    /// Returns the disk usage. Nothing is reclaimable while the tags cannot be read.
    pub async fn usage(&self, now: SystemTime) -> Result<Usage, BlobError> {
        let mut sizes = self.blobs.sizes().await?;
        let blobs = sizes.len() as u64;
        let size_bytes = sizes.values().sum::<u64>() + self.blobs.upload_bytes().await?;
        let mut reclaimable = RemovedBlobs::default();
        if blobs > 0
            && let Ok(Ok(needed)) = tokio::time::timeout(USAGE_TIMEOUT, self.needed_blobs(now)).await
        {
            sizes.retain(|digest, _| !needed.contains(digest));
            reclaimable = RemovedBlobs { count: sizes.len() as u64, size_bytes: sizes.values().sum() };
        }
        Ok(Usage { blobs, size_bytes, reclaimable })
    }

    async fn needed_blobs(&self, now: SystemTime) -> Result<BTreeSet<Digest>, GarbageCollectionError> {
        let mut needed = self.blobs.leased_since(now - PUSH_TIME).await?;
        let snapshot = self.snapshot(needed.clone()).await?;
        let kept = snapshot.catalog.repositories.iter().flat_map(|repository| {
            remaining(repository, snapshot.garbage(repository, Retention::PRUNE_ALL, now))
        });
        needed.extend(snapshot.reachable(kept.collect()));
        Ok(needed)
    }

    /// Returns the digests of all manifests, and of the blobs that they need.
    pub(crate) async fn reachable_blobs(&self) -> Result<BTreeSet<Digest>, GarbageCollectionError> {
        let snapshot = self.snapshot(BTreeSet::new()).await?;
        Ok(snapshot.reachable(snapshot.catalog.digests()))
    }

    async fn snapshot(&self, leased: BTreeSet<Digest>) -> Result<Snapshot, GarbageCollectionError> {
        let mut catalog = self.tags.catalog().await?;
        catalog.pinned.extend(leased);
        let (mut pending, mut visited, mut contents) = (catalog.digests(), BTreeSet::new(), BTreeMap::new());
        while let Some(digest) = pending.pop() {
            if visited.insert(digest)
                && let Some(manifest) = self.read_manifest(digest).await?
            {
                let references = References::find(&manifest);
                pending.extend(&references.manifests);
                contents.insert(digest, references);
            }
        }
        Ok(Snapshot { catalog, contents })
    }
}
