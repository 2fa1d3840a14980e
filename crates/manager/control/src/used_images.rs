//! The images that services need, which no garbage collection may remove.

use std::collections::BTreeSet;

use image_reference::{Digest, Reference, RegistryLocation, RepositoryName};
use model::{ManifestReference, ManifestReferenceId, ManifestReferenceKind, TaskTemplateId, Version};
use store::{Change, Key, View};

/// Returns the images of services, tasks and revisions.
pub(crate) fn all_names(view: &View) -> BTreeSet<&str> {
    view.revisions().flat_map(|revision| revision.spec.task.images()).chain(names(view)).collect()
}

/// Returns the images of services, of their previous specs, and of tasks that have not ended.
pub(crate) fn names(view: &View) -> BTreeSet<&str> {
    let unfinished = view.tasks().filter(|task| !task.status.state.is_terminal());
    let specs: BTreeSet<TaskTemplateId> = unfinished.map(|task| task.template_id()).collect();
    let of_tasks = specs.into_iter().filter_map(|id| view.template(id)).flat_map(|spec| spec.task.images());
    view.services().flat_map(|service| service.images()).chain(of_tasks).collect()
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
    let pinned =
        all_names(view).into_iter().filter_map(|name| Reference::parse_normalized(name).ok()?.digest());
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
