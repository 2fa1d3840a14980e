//! The manifests and tags of the image registry, which all nodes read and change.

use std::collections::BTreeSet;
use std::pin::Pin;

use consensus::Proposer;
use image_reference::{Digest, RepositoryName, Tag};
use model::{ManifestHints, ManifestReference, ManifestReferenceId, ManifestReferenceKind, Meta, Version};
use store::{Change, Key, View};
use tokio_stream::Stream;
use tonic::{Request, Response, Status};
use wire::pb;
use wire::pb::image_registry_server::{self, ImageRegistryServer};

use crate::{Error, ErrorKind, used_images};

/// The number of entries in a message of a stream.
const ENTRIES_PER_MESSAGE: usize = 1000;
/// The maximum length of a media type, as in RFC 6838.
const MEDIA_TYPE_BYTES_MAX: usize = 255;

/// The manifests and tags of the image registry, on any manager.
#[derive(Clone)]
pub struct ImageRegistry {
    proposer: Proposer,
}

/// A manifest that is added to a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewManifest {
    pub repository: RepositoryName,
    pub digest: Digest,
    /// The media type with which the manifest was pushed.
    pub media_type: String,
    /// The manifest to which it refers, for example as its signature.
    pub subject: Option<Digest>,
    pub tag: Option<Tag>,
    /// The digest of its configuration.
    pub image: Option<Digest>,
    /// The manifests of an index.
    pub children: BTreeSet<Digest>,
    /// The name of the node that has received it.
    pub pushed_to: String,
}

/// A name of a manifest in a repository.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReferenceName {
    Tag(Tag),
    Digest(Digest),
}

impl ImageRegistry {
    /// Creates the service with this manager's proposer.
    pub fn new(proposer: Proposer) -> Self {
        Self { proposer }
    }

    /// Returns the gRPC service.
    pub fn service(&self) -> ImageRegistryServer<Self> {
        ImageRegistryServer::new(self.clone())
    }

    /// Adds a manifest to a repository, and moves the tag to it.
    pub async fn put_manifest(&self, manifest: &NewManifest) -> Result<(), Error> {
        self.proposer
            .update(|view| put_changes(view, manifest, ManifestReference::COUNT_MAX))
            .await
            .map(|_| ())
    }

    /// Deletes a tag, or a manifest with all its tags.
    pub async fn delete_reference(
        &self,
        repository: &RepositoryName,
        name: &ReferenceName,
    ) -> Result<(), Error> {
        self.proposer.update(|view| delete_changes(view, repository, name)).await.map(|_| ())
    }

    /// Deletes manifests that a node has found to be garbage in the repository at version `based_on`. Deletes none and
    /// returns `false` if one of them has changed since, or is in use.
    pub async fn delete_unused(
        &self,
        repository: &RepositoryName,
        digests: &BTreeSet<Digest>,
        based_on: Version,
    ) -> Result<bool, Error> {
        let decide =
            |view: &View| Ok::<_, Error>(used_images::delete_unused(view, repository, digests, based_on));
        let view = self.proposer.update(decide).await?;
        Ok(view.references_of_repository(repository).all(|reference| !digests.contains(&reference.digest)))
    }

    /// Returns a tag or manifest.
    pub async fn find_reference(
        &self,
        repository: &RepositoryName,
        name: &ReferenceName,
    ) -> Result<ManifestReference, Error> {
        Ok(ManifestReference::clone(find(&self.linearizable_view().await?, repository, name)?))
    }

    async fn linearizable_view(&self) -> Result<View, Error> {
        Ok(self.proposer.read_linearizable().await.map_err(consensus::UpdateError::from)?)
    }
}

impl ReferenceName {
    fn id(&self, repository: &RepositoryName) -> ManifestReferenceId {
        match self {
            Self::Tag(tag) => ManifestReferenceId::of_tag(repository, tag),
            Self::Digest(digest) => ManifestReferenceId::of_manifest(repository, *digest),
        }
    }
}

fn find<'a>(
    view: &'a View,
    repository: &RepositoryName,
    name: &ReferenceName,
) -> Result<&'a ManifestReference, Error> {
    view.manifest_reference(name.id(repository)).map(AsRef::as_ref).ok_or_else(|| match name {
        ReferenceName::Tag(tag) => Error::not_found("tag", &format!("{repository}:{tag}")),
        ReferenceName::Digest(digest) => Error::not_found("manifest", &format!("{repository}@{digest}")),
    })
}

/// The manifest is written together with its tag even if it exists, so that one of two concurrent changes fails if the
/// other one deletes the manifest. So are the manifests of an index.
fn put_changes(view: &View, manifest: &NewManifest, count_max: usize) -> Result<Vec<Change>, Error> {
    let NewManifest { repository, digest, media_type, subject, tag, image, children, pushed_to } = manifest;
    // No node may change which image a digest means.
    let image = used_images::image_of_manifest(view, repository, *digest).or(*image);
    let hints = ManifestHints { is_replaced: false, image, pushed_to: pushed_to.clone() };
    let kind = ManifestReferenceKind::Manifest { media_type: media_type.clone(), subject: *subject, hints };
    let names = [(ReferenceName::Digest(*digest), kind)].into_iter();
    let tags =
        tag.iter().map(|tag| (ReferenceName::Tag(tag.clone()), ManifestReferenceKind::Tag(tag.clone())));
    let mut references: Vec<ManifestReference> = names
        .chain(tags)
        .map(|(name, kind)| {
            let id = name.id(repository);
            let meta = view.manifest_reference(id).map_or_else(Meta::default, |existing| existing.meta);
            ManifestReference { id, meta, repository: repository.clone(), digest: *digest, kind }
        })
        .collect();
    let is_stored = |reference: &ManifestReference| {
        view.manifest_reference(reference.id).is_some_and(|existing| **existing == *reference)
    };
    // The time of a push by digest protects the manifest until its index follows.
    if tag.is_some() && references.iter().all(is_stored) {
        return Ok(Vec::new());
    }
    let added = references.iter().filter(|reference| view.manifest_reference(reference.id).is_none()).count();
    if added > 0 && view.manifest_reference_count() + added > count_max {
        let text = format!("the registry may have {count_max} manifests and tags: delete some first");
        return Err(Error::new(ErrorKind::Invalid, text));
    }
    let previous =
        tag.as_ref().and_then(|tag| view.manifest_reference(ManifestReferenceId::of_tag(repository, tag)));
    references
        .extend(previous.filter(|tag| tag.digest != *digest).and_then(|tag| replaced_manifest(view, tag)));
    let written: BTreeSet<Digest> = references.iter().map(|reference| reference.digest).collect();
    for child in children.difference(&written) {
        references.push(find(view, repository, &ReferenceName::Digest(*child))?.clone());
    }
    Ok(references.into_iter().map(|reference| Change::Put(reference.into())).collect())
}

/// Returns the manifest of a tag as it is after losing the tag.
fn replaced_manifest(view: &View, tag: &ManifestReference) -> Option<ManifestReference> {
    let id = ManifestReferenceId::of_manifest(&tag.repository, tag.digest);
    let mut manifest = ManifestReference::clone(view.manifest_reference(id)?);
    if let ManifestReferenceKind::Manifest { hints, .. } = &mut manifest.kind {
        hints.is_replaced = true;
    }
    Some(manifest)
}

fn delete_changes(
    view: &View,
    repository: &RepositoryName,
    name: &ReferenceName,
) -> Result<Vec<Change>, Error> {
    let reference = find(view, repository, name)?;
    let delete = |reference: &ManifestReference| {
        Change::Delete(Key::ManifestReference(reference.id), reference.meta.version)
    };
    if reference.tag().is_some() {
        let replaced = replaced_manifest(view, reference).map(|manifest| Change::Put(manifest.into()));
        return Ok(replaced.into_iter().chain([delete(reference)]).collect());
    }
    let of_manifest =
        view.references_of_repository(repository).filter(|other| other.digest == reference.digest);
    Ok(of_manifest.map(|reference| delete(reference)).collect())
}

type Messages<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Streams entries in messages of limited size.
fn stream<T: Clone, M: Send + 'static>(
    entries: &[T],
    message: impl Fn(Vec<T>) -> M,
) -> Response<Messages<M>> {
    let messages: Vec<_> =
        entries.chunks(ENTRIES_PER_MESSAGE).map(|chunk| Ok(message(chunk.to_vec()))).collect();
    Response::new(Box::pin(tokio_stream::iter(messages)))
}

#[tonic::async_trait]
impl image_registry_server::ImageRegistry for ImageRegistry {
    type ListRepositoriesStream = Messages<pb::RepositoryNames>;
    type ListReferencesStream = Messages<pb::ManifestReferences>;
    type ListUsedImagesStream = Messages<pb::UsedImages>;

    async fn list_used_images(
        &self,
        request: Request<pb::ListUsedImagesRequest>,
    ) -> Result<Response<Self::ListUsedImagesStream>, Status> {
        identity::require_node(&request)?;
        let view = self.linearizable_view().await?;
        let describe = |(name, need): (String, store::ImageNeed)| {
            let id = used_images::image_id(&view, &name).map(|id| id.as_bytes().to_vec());
            pb::UsedImage {
                name,
                id: id.unwrap_or_default().into(),
                is_only_in_revisions: need == store::ImageNeed::History,
            }
        };
        let images: Vec<_> = used_images::all(&view).into_iter().map(describe).collect();
        Ok(stream(&images, |images| pb::UsedImages { images }))
    }

    async fn delete_unused_manifests(
        &self,
        request: Request<pb::UnusedManifests>,
    ) -> Result<Response<pb::UnusedManifestsDeleted>, Status> {
        identity::require_node(&request)?;
        let pb::UnusedManifests { repository, digests, based_on } = request.into_inner();
        let digests = digests.iter().map(|digest| parse_digest(digest)).collect::<Result<_, _>>()?;
        let is_deleted = self.delete_unused(&parse_name(&repository)?, &digests, Version(based_on)).await?;
        Ok(Response::new(pb::UnusedManifestsDeleted { is_deleted }))
    }

    async fn list_repositories(
        &self,
        request: Request<pb::ListRepositoriesRequest>,
    ) -> Result<Response<Self::ListRepositoriesStream>, Status> {
        identity::require_node(&request)?;
        let view = self.linearizable_view().await?;
        let names: Vec<String> = view.repositories().map(ToString::to_string).collect();
        Ok(stream(&names, |names| pb::RepositoryNames { names }))
    }

    async fn list_references(
        &self,
        request: Request<pb::Repository>,
    ) -> Result<Response<Self::ListReferencesStream>, Status> {
        identity::require_node(&request)?;
        let repository = parse_name(&request.into_inner().name)?;
        let view = self.linearizable_view().await?;
        let references = view.references_of_repository(&repository);
        let references: Vec<_> =
            references.map(|reference| pb::ManifestReference::from(reference.as_ref())).collect();
        Ok(stream(&references, |references| pb::ManifestReferences { references }))
    }

    async fn find_reference(
        &self,
        request: Request<pb::ReferenceName>,
    ) -> Result<Response<pb::ManifestReference>, Status> {
        identity::require_node(&request)?;
        let (repository, name) = parse_reference(request.into_inner())?;
        Ok(Response::new((&self.find_reference(&repository, &name).await?).into()))
    }

    async fn put_manifest(
        &self,
        request: Request<pb::NewManifest>,
    ) -> Result<Response<pb::ManifestStored>, Status> {
        let node = identity::require_node(&request)?.node_id.parse().ok();
        let pushed_to = node.and_then(|id| self.proposer.view().node(id).map(|node| node.name()));
        let pb::NewManifest { repository, digest, media_type, subject, tag, image, children } =
            request.into_inner();
        if media_type.len() > MEDIA_TYPE_BYTES_MAX {
            return Err(Status::invalid_argument("the media type of the manifest is too long"));
        }
        let manifest = NewManifest {
            repository: parse_name(&repository)?,
            digest: parse_digest(&digest)?,
            media_type,
            subject: if subject.is_empty() { None } else { Some(parse_digest(&subject)?) },
            tag: if tag.is_empty() { None } else { Some(parse_name(&tag)?) },
            image: if image.is_empty() { None } else { Some(parse_digest(&image)?) },
            children: children.iter().map(|child| parse_digest(child)).collect::<Result<_, _>>()?,
            pushed_to: pushed_to.unwrap_or_default(),
        };
        self.put_manifest(&manifest).await?;
        Ok(Response::new(pb::ManifestStored {}))
    }

    async fn delete_reference(
        &self,
        request: Request<pb::ReferenceName>,
    ) -> Result<Response<pb::ReferenceDeleted>, Status> {
        identity::require_node(&request)?;
        let (repository, name) = parse_reference(request.into_inner())?;
        self.delete_reference(&repository, &name).await?;
        Ok(Response::new(pb::ReferenceDeleted {}))
    }
}

fn parse_reference(reference: pb::ReferenceName) -> Result<(RepositoryName, ReferenceName), Status> {
    use pb::reference_name::Name;
    let name = match reference.name {
        Some(Name::Tag(tag)) => ReferenceName::Tag(parse_name(&tag)?),
        Some(Name::Digest(digest)) => ReferenceName::Digest(parse_digest(&digest)?),
        None => return Err(Status::invalid_argument("the request has neither a tag nor a digest")),
    };
    Ok((parse_name(&reference.repository)?, name))
}

fn parse_name<N: std::str::FromStr<Err = image_reference::InvalidName>>(text: &str) -> Result<N, Status> {
    text.parse().map_err(|error: image_reference::InvalidName| Status::invalid_argument(error.to_string()))
}

fn parse_digest(bytes: &[u8]) -> Result<Digest, Status> {
    Digest::from_bytes(bytes).ok_or_else(|| Status::invalid_argument("a digest has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_registry_accepts_no_further_tag() {
        let manifest = |content: &[u8], tag: &str| NewManifest {
            repository: "shop".parse().unwrap(),
            digest: Digest::of(content),
            media_type: "type".into(),
            subject: None,
            tag: Some(tag.parse().unwrap()),
            image: None,
            children: BTreeSet::new(),
            pushed_to: String::new(),
        };
        let mut view = View::default();
        for (index, (content, tag)) in (1..).zip([(b"a", "1"), (b"b", "2")]) {
            let changes = put_changes(&view, &manifest(content, tag), 4).unwrap();
            view.apply(index, model::Timestamp(0), changes).unwrap();
        }

        let is_accepted = |content, tag| put_changes(&view, &manifest(content, tag), 4).is_ok();

        assert!(!is_accepted(b"a", "3"), "a new tag");
        assert!(!is_accepted(b"c", "1"), "a new manifest");
        assert!(is_accepted(b"b", "1"), "a tag that moves");
    }
}
