//! The state that all nodes of a cluster share.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use async_trait::async_trait;
use image_reference::{Digest, RepositoryName, Tag};
use serde::{Deserialize, Serialize};

use crate::retention::{Catalog, RepositoryState};

/// What a repository records of a manifest. Its content is a blob.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ManifestRecord {
    /// The media type with which the manifest was pushed.
    pub media_type: String,
    /// The manifest to which this one refers, for example as its signature.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Digest>,
}

/// A manifest that is added to a repository.
#[derive(Debug, Clone)]
pub struct NewManifest {
    pub digest: Digest,
    pub record: ManifestRecord,
    /// The digest of its configuration.
    pub image: Option<Digest>,
    /// The manifests of an index. It is added only if the repository still has them.
    pub children: BTreeSet<Digest>,
}

/// The tags and manifests of all repositories.
///
/// A repository exists as long as it has a manifest. Every tag resolves to a manifest of its repository.
#[async_trait]
pub trait Tags: Send + Sync {
    /// Returns the names of all repositories, in ascending order.
    async fn repositories(&self) -> Result<Vec<RepositoryName>, TagsError>;

    /// Returns the tags of a repository in ascending order, or `None` if the repository does not exist.
    async fn tags(&self, repository: &RepositoryName) -> Result<Option<Vec<Tag>>, TagsError>;

    /// Returns the digest of the manifest with a tag.
    async fn resolve(&self, repository: &RepositoryName, tag: &Tag) -> Result<Option<Digest>, TagsError>;

    /// Returns all manifests of a repository, with and without tags.
    async fn manifests(
        &self,
        repository: &RepositoryName,
    ) -> Result<BTreeMap<Digest, ManifestRecord>, TagsError>;

    /// Returns one manifest of a repository.
    async fn manifest(
        &self,
        repository: &RepositoryName,
        digest: Digest,
    ) -> Result<Option<ManifestRecord>, TagsError> {
        Ok(self.manifests(repository).await?.remove(&digest))
    }

    /// Adds a manifest to a repository, and moves the tag to it, in one step.
    async fn put_manifest(
        &self,
        repository: &RepositoryName,
        manifest: &NewManifest,
        tag: Option<&Tag>,
    ) -> Result<(), TagsError>;

    /// Returns all manifests, for the garbage collection. Fails rather than omitting any.
    async fn catalog(&self) -> Result<Catalog, TagsError>;

    /// Deletes manifests in this order. Returns `false` if some remain, as they may be needed again since the repository
    /// was in this state.
    async fn delete_unused(
        &self,
        repository: &RepositoryState,
        digests: &[Digest],
    ) -> Result<bool, TagsError>;

    /// Returns the names of the nodes that may have received a manifest or blob, as far as they are known.
    async fn receivers(&self, _repository: &RepositoryName, _digest: Digest) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// Deletes a tag, but not its manifest. Returns `false` if there is no such tag.
    async fn delete_tag(&self, repository: &RepositoryName, tag: &Tag) -> Result<bool, TagsError>;

    /// Deletes a manifest and its tags. Returns `false` if the repository has no such manifest.
    async fn delete_manifest(&self, repository: &RepositoryName, digest: Digest) -> Result<bool, TagsError>;
}

/// An error of reading or changing the tags. The operation may succeed later, unless it was refused.
#[derive(Debug, thiserror::Error)]
#[error("{operation}")]
pub struct TagsError {
    operation: String,
    source: Box<dyn Error + Send + Sync>,
    is_refusal: bool,
}

impl TagsError {
    /// Creates an error with the operation that failed, such as `read the tags`, and its cause.
    pub fn new(operation: impl Into<String>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { operation: operation.into(), source: source.into(), is_refusal: false }
    }

    /// Creates the error of an operation that exceeds a limit, and must not be repeated.
    pub(crate) fn refusal(operation: &str, reason: &str) -> Self {
        Self { is_refusal: true, ..Self::new(operation, reason) }
    }

    pub(crate) fn is_refusal(&self) -> bool {
        self.is_refusal
    }
}
