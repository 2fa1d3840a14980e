//! Client of the managers, which store the tags of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use identity::AnyManager;
use image_reference::{Digest, RepositoryName, Tag};
use model::{ManifestReference, ManifestReferenceKind, Timestamp};
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};
use wire::pb;
use wire::pb::image_registry_client::ImageRegistryClient;
use wire::pb::reference_name::Name;

use crate::retention::{ManifestState, RepositoryState};
use crate::tags::{ManifestRecord, NewManifest};

/// The number of manifests that one entry of the cluster's log deletes.
const DELETIONS_MAX: usize = 1000;

/// The tags of a cluster, which all nodes share.
#[derive(Clone)]
pub(crate) struct ClusterTags(pub(crate) AnyManager);

/// The manifests and tags of a repository.
#[derive(Default)]
pub(crate) struct References {
    pub(crate) tags: BTreeSet<Tag>,
    pub(crate) manifests: BTreeMap<Digest, ManifestRecord>,
}

impl ClusterTags {
    pub(crate) async fn repositories(&self) -> Result<Vec<RepositoryName>, Status> {
        let list = async |channel| {
            let request = pb::ListRepositoriesRequest {};
            collect(ImageRegistryClient::new(channel).list_repositories(request).await?).await
        };
        let messages = self.0.request(list).await?;
        messages.into_iter().flat_map(|message| message.names).map(|name| parse_name(&name)).collect()
    }

    async fn list(&self, repository: &RepositoryName) -> Result<Vec<ManifestReference>, Status> {
        let list = async |channel| {
            let request = pb::Repository { name: repository.to_string() };
            collect(ImageRegistryClient::new(channel).list_references(request).await?).await
        };
        let messages = self.0.request(list).await?;
        messages.into_iter().flat_map(|message| message.references).map(convert).collect()
    }

    pub(crate) async fn state(&self, name: RepositoryName) -> Result<RepositoryState, Status> {
        let references = self.list(&name).await?;
        let version = references.iter().map(|reference| reference.meta.version.0).max().unwrap_or(0);
        let tagged: BTreeSet<Digest> =
            references.iter().filter_map(|reference| reference.tag().map(|_| reference.digest)).collect();
        let time = |time: Timestamp| SystemTime::UNIX_EPOCH + time.duration_since(Timestamp(0));
        let manifests =
            references.into_iter().filter_map(|ManifestReference { digest, meta, kind, .. }| {
                let ManifestReferenceKind::Manifest { media_type, subject, hints } = kind else {
                    return None;
                };
                let state = ManifestState {
                    record: ManifestRecord { media_type, subject },
                    is_tagged: tagged.contains(&digest),
                    is_replaced: hints.is_replaced,
                    created_at: time(meta.created_at),
                    changed_at: time(meta.updated_at),
                };
                Some((digest, state))
            });
        Ok(RepositoryState { name, version, manifests: manifests.collect() })
    }

    /// Returns the node that has received a manifest; for a blob, those of all manifests of the repository.
    pub(crate) async fn receivers(
        &self,
        repository: &RepositoryName,
        digest: Digest,
    ) -> Result<BTreeSet<String>, Status> {
        let references = match self.find(repository, Name::Digest(bytes(digest))).await? {
            Some(manifest) => vec![manifest],
            None => self.list(repository).await?,
        };
        let nodes = references.into_iter().filter_map(|reference| match reference.kind {
            ManifestReferenceKind::Manifest { hints, .. } => Some(hints.pushed_to),
            ManifestReferenceKind::Tag(_) => None,
        });
        Ok(nodes.filter(|name| !name.is_empty()).collect())
    }

    pub(crate) async fn used_images(&self) -> Result<BTreeMap<String, model::UsedImage>, Status> {
        let list = async |channel| {
            let request = pb::ListUsedImagesRequest {};
            collect(ImageRegistryClient::new(channel).list_used_images(request).await?).await
        };
        let messages = self.0.request(list).await?;
        let images = messages.into_iter().flat_map(|message| message.images);
        let convert = |pb::UsedImage { name, id, is_only_in_revisions }| {
            (name, model::UsedImage { id: Digest::from_bytes(&id), is_only_in_revisions })
        };
        Ok(images.map(convert).collect())
    }

    pub(crate) async fn delete_unused(
        &self,
        repository: &RepositoryState,
        digests: &[Digest],
    ) -> Result<bool, Status> {
        for digests in digests.chunks(DELETIONS_MAX) {
            let request = pb::UnusedManifests {
                repository: repository.name.to_string(),
                digests: digests.iter().copied().map(bytes).collect(),
                based_on: repository.version,
            };
            let delete = async |channel| {
                ImageRegistryClient::new(channel).delete_unused_manifests(request.clone()).await
            };
            if !self.0.request(delete).await?.is_deleted {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(crate) async fn references(&self, repository: &RepositoryName) -> Result<References, Status> {
        let mut references = References::default();
        for reference in self.list(repository).await? {
            match reference.kind {
                ManifestReferenceKind::Tag(tag) => drop(references.tags.insert(tag)),
                ManifestReferenceKind::Manifest { media_type, subject, hints: _ } => {
                    references.manifests.insert(reference.digest, ManifestRecord { media_type, subject });
                }
            }
        }
        Ok(references)
    }

    pub(crate) async fn resolve(
        &self,
        repository: &RepositoryName,
        tag: &Tag,
    ) -> Result<Option<Digest>, Status> {
        let found = self.find(repository, Name::Tag(tag.to_string())).await?;
        Ok(found.map(|reference| reference.digest))
    }

    pub(crate) async fn manifest(
        &self,
        repository: &RepositoryName,
        digest: Digest,
    ) -> Result<Option<ManifestRecord>, Status> {
        let found = self.find(repository, Name::Digest(bytes(digest))).await?;
        Ok(found.and_then(|reference| match reference.kind {
            ManifestReferenceKind::Manifest { media_type, subject, hints: _ } => {
                Some(ManifestRecord { media_type, subject })
            }
            ManifestReferenceKind::Tag(_) => None,
        }))
    }

    pub(crate) async fn put_manifest(
        &self,
        repository: &RepositoryName,
        manifest: &NewManifest,
        tag: Option<&Tag>,
    ) -> Result<(), Status> {
        let NewManifest { digest, record, image, children } = manifest;
        let request = pb::NewManifest {
            repository: repository.to_string(),
            digest: bytes(*digest),
            media_type: record.media_type.clone(),
            subject: record.subject.map(bytes).unwrap_or_default(),
            tag: tag.map(ToString::to_string).unwrap_or_default(),
            image: image.map(bytes).unwrap_or_default(),
            children: children.iter().copied().map(bytes).collect(),
        };
        let put = async |channel| ImageRegistryClient::new(channel).put_manifest(request.clone()).await;
        self.0.request(put).await.map(|pb::ManifestStored {}| ())
    }

    /// Deletes a tag. Returns `false` if there is none.
    pub(crate) async fn delete_tag(&self, repository: &RepositoryName, tag: &Tag) -> Result<bool, Status> {
        self.delete(repository, Name::Tag(tag.to_string())).await
    }

    /// Deletes a manifest with its tags. Returns `false` if there is none.
    pub(crate) async fn delete_manifest(
        &self,
        repository: &RepositoryName,
        digest: Digest,
    ) -> Result<bool, Status> {
        self.delete(repository, Name::Digest(bytes(digest))).await
    }

    async fn find(
        &self,
        repository: &RepositoryName,
        name: Name,
    ) -> Result<Option<ManifestReference>, Status> {
        let request = pb::ReferenceName { repository: repository.to_string(), name: Some(name) };
        let find = async |channel| ImageRegistryClient::new(channel).find_reference(request.clone()).await;
        if_found(self.0.request(find).await)?.map(convert).transpose()
    }

    async fn delete(&self, repository: &RepositoryName, name: Name) -> Result<bool, Status> {
        let request = pb::ReferenceName { repository: repository.to_string(), name: Some(name) };
        let delete = async |channel: Channel| {
            ImageRegistryClient::new(channel).delete_reference(request.clone()).await
        };
        Ok(if_found(self.0.request(delete).await)?.is_some())
    }
}

fn if_found<T>(response: Result<T, Status>) -> Result<Option<T>, Status> {
    match response {
        Ok(value) => Ok(Some(value)),
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(status),
    }
}

async fn collect<T>(response: Response<Streaming<T>>) -> Result<Response<Vec<T>>, Status> {
    let mut stream = response.into_inner();
    let mut messages = Vec::new();
    while let Some(message) = stream.message().await? {
        messages.push(message);
    }
    Ok(Response::new(messages))
}

fn convert(reference: pb::ManifestReference) -> Result<ManifestReference, Status> {
    reference.try_into().map_err(|error: wire::Error| Status::internal(error.to_string()))
}

fn parse_name(text: &str) -> Result<RepositoryName, Status> {
    text.parse().map_err(|error: image_reference::InvalidName| Status::internal(error.to_string()))
}

fn bytes(digest: Digest) -> bytes::Bytes {
    digest.as_bytes().to_vec().into()
}
