//! The images that services need, which no garbage collection may remove.

use std::collections::{BTreeMap, BTreeSet};

use image_reference::{Digest, Reference, RegistryLocation, RepositoryName};
use model::{ManifestReference, ManifestReferenceId, ManifestReferenceKind, Version};
use store::{Change, ImageNeed, Key, View};

/// Returns the images of all services, each with its strongest need. A tag also counts with its last resolutions.
pub(crate) fn all(view: &View) -> BTreeMap<String, ImageNeed> {
    let mut services: BTreeSet<_> = view.services().map(|service| service.id).collect();
    services.extend(view.templates().map(|template| template.id.service));
    services.extend(view.revisions().map(|revision| revision.id.service));
    let mut images = BTreeMap::new();
    let queued = view.queued_specs().flat_map(|spec| spec.task.images()).map(|name| (name, ImageNeed::Spec));
    for (name, need) in services.into_iter().flat_map(|id| view.needed_images(id)).chain(queued) {
        let resolved = view.kept_image(name).into_iter().flat_map(|kept| kept.resolved.values());
        for name in resolved.map(|it| format!("{name}@{}", it.image)).chain([name.to_owned()]) {
            let strongest = images.entry(name).or_insert(need);
            *strongest = need.max(*strongest);
        }
    }
    images
}

/// Returns the id of an image that is pinned to a manifest in the registry of the cluster.
pub(crate) fn image_id(view: &View, name: &str) -> Option<Digest> {
    let name = Reference::parse_normalized(name).ok()?;
    if !matches!(name.registry_location(), RegistryLocation::Cluster { .. }) {
        return None;
    }
    image_of_manifest(view, &name.repository().parse().ok()?, name.digest()?)
}

pub(crate) fn image_of_manifest(view: &View, repository: &RepositoryName, digest: Digest) -> Option<Digest> {
    match &view.manifest_reference(ManifestReferenceId::of_manifest(repository, digest))?.kind {
        ManifestReferenceKind::Manifest { hints, .. } => hints.image,
        ManifestReferenceKind::Tag(_) => None,
    }
}

/// Returns the deletions of all these manifests, or none: one that is needed again may be the index of the others.
pub(crate) fn delete_unused(
    view: &View,
    repository: &RepositoryName,
    digests: &BTreeSet<Digest>,
    based_on: Version,
) -> Vec<Change> {
    let pinned = all(view).into_keys().filter_map(|name| Reference::parse_normalized(&name).ok()?.digest());
    let used: BTreeSet<Digest> = pinned.collect();
    let delete = |reference: &ManifestReference| {
        let version = reference.meta.version;
        let is_unused = reference.tag().is_none() && version <= based_on && !used.contains(&reference.digest);
        is_unused.then_some(Change::Delete(Key::ManifestReference(reference.id), version))
    };
    let references =
        view.references_of_repository(repository).filter(|reference| digests.contains(&reference.digest));
    references.map(|reference| delete(reference)).collect::<Option<_>>().unwrap_or_default()
}
