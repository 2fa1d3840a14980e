//! The tags that a node serves: those of its cluster, and its own ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use image_reference::{Digest, Reference, RepositoryName, Tag};
use tonic::{Code, Status};

use crate::cluster_tags::ClusterTags;
use crate::file_tags::FileTags;
use crate::managers::Managers;
use crate::retention::{Catalog, RepositoryState};
use crate::tags::{ManifestRecord, NewManifest, Tags, TagsError};

/// The interval in which the node tries to move its own tags to the cluster.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(30);

/// The tags of the cluster while the node is part of one, and its own ones.
///
/// The node has its own tags while it is not part of a cluster, or until all managers support shared ones. Afterwards,
/// [`publish_forever`](Self::publish_forever) moves them to the cluster.
pub struct NodeTags {
    own: FileTags,
    managers: Managers,
}

impl NodeTags {
    /// Creates the tags from those of the node, and the managers of its cluster.
    pub fn new(own: FileTags, managers: Managers) -> Self {
        Self { own, managers }
    }

    /// Returns `true` if the host is not part of a cluster.
    pub fn is_standalone(&self) -> bool {
        matches!(self.managers.cluster(), Ok(None))
    }

    /// Moves the node's own tags to the cluster as soon as that is possible.
    pub async fn publish_forever(&self) -> std::convert::Infallible {
        let mut managers = self.managers.current.clone();
        loop {
            if let Err(error) = self.publish().await {
                let error = &error as &dyn std::error::Error;
                tracing::warn!(error, "the tags of this node's registry are not shared with the cluster yet");
            }
            // It only changes when the node joins or leaves a cluster.
            let next = async {
                if managers.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            };
            let _joined = tokio::time::timeout(PUBLISH_INTERVAL, next).await;
        }
    }

    /// Moves the node's own tags to the cluster. A tag that the cluster already has stays as it is there.
    async fn publish(&self) -> Result<(), TagsError> {
        for repository in self.own.repositories().await? {
            let shared = self.ask("list the tags", async |cluster| cluster.references(&repository).await);
            let Some(shared) = shared.await? else { return Ok(()) };
            let mut tags: BTreeMap<Digest, Vec<Tag>> = BTreeMap::new();
            for tag in self.own.tags(&repository).await?.unwrap_or_default() {
                if !shared.tags.contains(&tag)
                    && let Some(digest) = self.own.resolve(&repository, &tag).await?
                {
                    tags.entry(digest).or_default().push(tag);
                }
            }
            for (digest, record) in self.own.manifests(&repository).await? {
                let tags = tags.remove(&digest).unwrap_or_default();
                let manifest = NewManifest { digest, record, image: None, children: BTreeSet::new() };
                let names = tags.iter().map(Some).chain(tags.is_empty().then_some(None));
                for tag in names {
                    let put = self.ask("share a tag", async |cluster| {
                        cluster.put_manifest(&repository, &manifest, tag).await
                    });
                    if put.await?.is_none() {
                        return Ok(());
                    }
                }
                self.own.delete_manifest(&repository, digest).await?;
            }
        }
        Ok(())
    }

    /// Asks the cluster. Returns `None` if the node is not part of one.
    async fn ask<T>(
        &self,
        operation: &str,
        request: impl AsyncFnOnce(&ClusterTags) -> Result<T, Status>,
    ) -> Result<Option<T>, TagsError> {
        let managers = self.managers.current.borrow().clone();
        let Some(managers) = managers else { return Ok(None) };
        match request(&ClusterTags(managers)).await {
            Ok(answer) => Ok(Some(answer)),
            Err(status) if status.code() == Code::InvalidArgument => {
                Err(TagsError::refusal(operation, status.message()))
            }
            Err(status) => Err(TagsError::new(operation, status)),
        }
    }
}

#[async_trait]
impl Tags for NodeTags {
    async fn repositories(&self) -> Result<Vec<RepositoryName>, TagsError> {
        let shared = self.ask("list the repositories", async |cluster| cluster.repositories().await).await?;
        let own = self.own.repositories().await?;
        let all: BTreeSet<_> = shared.into_iter().flatten().chain(own).collect();
        Ok(all.into_iter().collect())
    }

    async fn tags(&self, repository: &RepositoryName) -> Result<Option<Vec<Tag>>, TagsError> {
        let shared = self.ask("list the tags", async |cluster| cluster.references(repository).await).await?;
        let shared = shared.filter(|references| !references.manifests.is_empty());
        let own = self.own.tags(repository).await?;
        if shared.is_none() && own.is_none() {
            return Ok(None);
        }
        let shared = shared.into_iter().flat_map(|references| references.tags);
        let all: BTreeSet<Tag> = shared.chain(own.into_iter().flatten()).collect();
        Ok(Some(all.into_iter().collect()))
    }

    async fn resolve(&self, repository: &RepositoryName, tag: &Tag) -> Result<Option<Digest>, TagsError> {
        let shared = self.ask("find a tag", async |cluster| cluster.resolve(repository, tag).await).await?;
        match shared.flatten() {
            Some(digest) => Ok(Some(digest)),
            None => self.own.resolve(repository, tag).await,
        }
    }

    async fn manifests(
        &self,
        repository: &RepositoryName,
    ) -> Result<BTreeMap<Digest, ManifestRecord>, TagsError> {
        let shared = self.ask("list the tags", async |cluster| cluster.references(repository).await).await?;
        let mut all = self.own.manifests(repository).await?;
        all.extend(shared.into_iter().flat_map(|references| references.manifests));
        Ok(all)
    }

    async fn manifest(
        &self,
        repository: &RepositoryName,
        digest: Digest,
    ) -> Result<Option<ManifestRecord>, TagsError> {
        let find = async |cluster: &ClusterTags| cluster.manifest(repository, digest).await;
        match self.ask("find a manifest", find).await?.flatten() {
            Some(record) => Ok(Some(record)),
            None => self.own.manifest(repository, digest).await,
        }
    }

    async fn put_manifest(
        &self,
        repository: &RepositoryName,
        manifest: &NewManifest,
        tag: Option<&Tag>,
    ) -> Result<(), TagsError> {
        let put = async |cluster: &ClusterTags| cluster.put_manifest(repository, manifest, tag).await;
        match self.ask("save a tag", put).await? {
            Some(()) => Ok(()),
            None => self.own.put_manifest(repository, manifest, tag).await,
        }
    }

    async fn catalog(&self) -> Result<Catalog, TagsError> {
        // The own manifests come first, so that those which move to the cluster meanwhile are not missed.
        let mut catalog = self.own.catalog().await?;
        let Some(cluster) = self.managers.cluster()? else { return Ok(catalog) };
        catalog.pinned.extend(catalog.digests());
        let failed = |status: Status| TagsError::new("list the manifests", status.message());
        for name in cluster.repositories().await.map_err(failed)? {
            catalog.repositories.push(cluster.state(name).await.map_err(failed)?);
        }
        let used = self.managers.used_images().await?;
        catalog
            .pinned
            .extend(used.keys().filter_map(|name| Reference::parse_normalized(name).ok()?.digest()));
        Ok(catalog)
    }

    async fn delete_unused(
        &self,
        repository: &RepositoryState,
        digests: &[Digest],
    ) -> Result<bool, TagsError> {
        let Some(cluster) = self.managers.cluster()? else {
            return self.own.delete_unused(repository, digests).await;
        };
        let deleted = cluster.delete_unused(repository, digests).await;
        deleted.map_err(|status| TagsError::new("delete replaced manifests", status.message()))
    }

    async fn receivers(&self, repository: &RepositoryName, digest: Digest) -> BTreeSet<String> {
        let Ok(Some(cluster)) = self.managers.cluster() else { return BTreeSet::new() };
        cluster.receivers(repository, digest).await.unwrap_or_default()
    }

    async fn delete_tag(&self, repository: &RepositoryName, tag: &Tag) -> Result<bool, TagsError> {
        let delete = async |cluster: &ClusterTags| cluster.delete_tag(repository, tag).await;
        let is_deleted = self.ask("delete a tag", delete).await?.unwrap_or(false);
        Ok(self.own.delete_tag(repository, tag).await? || is_deleted)
    }

    async fn delete_manifest(&self, repository: &RepositoryName, digest: Digest) -> Result<bool, TagsError> {
        let delete = async |cluster: &ClusterTags| cluster.delete_manifest(repository, digest).await;
        let is_deleted = self.ask("delete a manifest", delete).await?.unwrap_or(false);
        Ok(self.own.delete_manifest(repository, digest).await? || is_deleted)
    }
}
