//! Which images of the store services may need.

use std::collections::BTreeSet;

use registry_client::{Digest, Reference, RegistryLocation};

use crate::error::Error;
use crate::store::{ImageStore, resolve_image};

impl ImageStore {
    /// Returns every image that a task may get for one of these names. A digest counts in any repository, as nodes
    /// exchange content by digests alone.
    pub fn images_for_tasks<'a>(&self, names: impl Iterator<Item = &'a str>) -> BTreeSet<Digest> {
        let state = self.inner.lock_state();
        let tables = state.index.tables();
        let announced = state.tag_times.announced(tables);
        let (mut ids, mut digests) = (BTreeSet::new(), BTreeSet::new());
        for name in names {
            ids.extend(resolve_image(tables, name).ok());
            if let Ok(name) = name.parse::<Reference>() {
                digests.extend(name.digest());
                ids.extend(announced.get(&name.to_string()).map(|image| image.id));
            }
        }
        let is_pinned = |digest: Option<Digest>| digest.is_some_and(|digest| digests.contains(&digest));
        let by_record =
            tables.images.iter().filter(|(id, record)| digests.contains(id) || is_pinned(record.manifest));
        let by_reference = tables
            .references
            .iter()
            .filter(|(name, _)| is_pinned(name.split_once('@').and_then(|(_, digest)| digest.parse().ok())));
        ids.extend(by_record.map(|(id, _)| id).chain(by_reference.map(|(_, id)| id)));
        ids
    }

    /// Returns the images that were neither pulled from a registry outside of the cluster nor pushed to one.
    pub fn images_without_registry(&self) -> BTreeSet<Digest> {
        self.images_without_external_digest(|_| true)
    }

    fn images_without_external_digest(&self, counts: impl Fn(Digest) -> bool) -> BTreeSet<Digest> {
        let is_external = |name: Reference| {
            name.digest().is_some_and(&counts)
                && !name.is_reserved()
                && name.registry_location() == RegistryLocation::Outside
        };
        let state = self.inner.lock_state();
        let tables = state.index.tables();
        let mut ids: BTreeSet<Digest> = tables.images.keys().copied().collect();
        for (_, id) in tables.references.iter().filter(|(name, _)| name.parse().is_ok_and(is_external)) {
            ids.remove(id);
        }
        ids
    }

    /// Returns the images that no registry is known to have. A digest without its manifest is no evidence: with
    /// containerd's image store, dockerd also reports one for an image that was never pushed.
    pub fn irreplaceable_images(&self) -> BTreeSet<Digest> {
        let manifests = self.inner.lock_state().manifests.clone();
        self.images_without_external_digest(|digest| manifests.contains(&digest))
    }

    /// Returns `true` if an outside registry is known to have an image. An imported digest counts only if a service has
    /// `requested` the image by a digest other than its id, which is the answer of a registry.
    pub fn is_in_registry(&self, id: Digest, requested: Option<Digest>) -> bool {
        let is_pinned = requested.is_some_and(|digest| digest != id);
        let absent = if is_pinned { self.images_without_registry() } else { self.irreplaceable_images() };
        !absent.contains(&id)
    }

    /// Adds to the error of a missing tag that the repository has an image without one, as tasks pull them.
    pub fn suggest_untagged(&self, error: Error) -> Error {
        let Error::NoSuchImage(text) = &error else { return error };
        let Ok(name) = text.parse::<Reference>() else { return error };
        let repository = name.familiar_name();
        let untagged = self.list().into_iter().filter(|image| image.repo_tags.is_empty());
        if !untagged
            .flat_map(|image| image.repo_digests)
            .any(|other| other.split('@').next() == Some(&repository))
        {
            return error;
        }
        Error::NoSuchImage(format!(
            "{text}; this node has {repository} without a tag: pull the tag, or use a digest of `drover images --digests`"
        ))
    }
}
