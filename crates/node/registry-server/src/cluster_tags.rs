//! Client of the managers, which store the tags of a cluster.

use std::collections::{BTreeMap, BTreeSet};

use identity::AnyManager;
use image_reference::{Digest, RepositoryName, Tag};
use model::{ManifestReference, ManifestReferenceKind};
use tonic::transport::Channel;
use tonic::{Code, Response, Status, Streaming};
use wire::pb;
use wire::pb::image_registry_client::ImageRegistryClient;
use wire::pb::reference_name::Name;

use crate::tags::ManifestRecord;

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

    pub(crate) async fn references(&self, repository: &RepositoryName) -> Result<References, Status> {
        let list = async |channel| {
            let request = pb::Repository { name: repository.to_string() };
            collect(ImageRegistryClient::new(channel).list_references(request).await?).await
        };
        let messages = self.0.request(list).await?;
        let mut references = References::default();
        for reference in messages.into_iter().flat_map(|message| message.references) {
            let reference = convert(reference)?;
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
        digest: Digest,
        record: &ManifestRecord,
        tag: Option<&Tag>,
    ) -> Result<(), Status> {
        let request = pb::NewManifest {
            repository: repository.to_string(),
            digest: bytes(digest),
            media_type: record.media_type.clone(),
            subject: record.subject.map(bytes).unwrap_or_default(),
            tag: tag.map(ToString::to_string).unwrap_or_default(),
            ..pb::NewManifest::default()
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
