//! The images that would be lost with the nodes of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use image_reference::{Digest, Reference, RegistryLocation};
use model::{KeptImage, KeptImageId, ManifestReferenceKind, NodeId, ProjectArchive};
use store::View;

use super::{ClusterImage, Storage};

const DEFAULT_REGISTRY_PORT: u16 = 5000;

/// An image, and the nodes that are known to have it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldImage {
    pub image: ClusterImage,
    /// They may be down.
    pub holders: BTreeSet<NodeId>,
    /// `false` until a node has had the image, which may then turn out to be in an outside registry.
    pub is_confirmed: bool,
}

#[derive(Default)]
struct Listing {
    images: BTreeMap<(Storage, Digest), HeldImage>,
    /// The ids of the images in the registry.
    pushed: BTreeSet<Digest>,
}

/// Returns the manifests of the cluster's registry, the built and loaded images with a tag, and all images and project
/// archives that services or their rollbacks need and no outside registry has.
pub fn cluster_images(view: &View) -> Vec<HeldImage> {
    let mut listing = Listing::default();
    listing.add_registry(view);
    listing.add_tags(view);
    for kept in view.kept_images().filter(|kept| !kept.is_in_registry) {
        listing.add_kept(view, kept);
    }
    // A queued release has no keepers yet.
    for archive in view.queued_specs().flat_map(|spec| spec.task.images()).filter_map(ProjectArchive::parse) {
        listing.add(Storage::ImageStore, archive.digest(), &archive.to_string());
    }
    listing.images.into_values().collect()
}

impl Listing {
    fn add(&mut self, storage: Storage, digest: Digest, name: &str) -> &mut HeldImage {
        self.images.entry((storage, digest)).or_insert_with(|| HeldImage {
            image: ClusterImage { storage, digest, name: name.to_owned(), tags: BTreeSet::new() },
            holders: BTreeSet::new(),
            is_confirmed: false,
        })
    }

    fn add_registry(&mut self, view: &View) {
        let port = view.registry_ports().next().unwrap_or(DEFAULT_REGISTRY_PORT);
        let nodes: BTreeMap<String, NodeId> = view.nodes().map(|node| (node.name(), node.id)).collect();
        for repository in view.repositories() {
            for reference in view.references_of_repository(repository) {
                let ManifestReferenceKind::Manifest { hints, .. } = &reference.kind else { continue };
                self.pushed.extend(hints.image);
                let name = format!("localhost:{port}/{repository}@{}", reference.digest);
                let held = self.add(Storage::Registry, reference.digest, &name);
                held.holders.extend(nodes.get(&hints.pushed_to));
                held.is_confirmed = true;
            }
        }
    }

    fn add_tags(&mut self, view: &View) {
        // The embedded image has no such id.
        for tag in view.image_tags().filter(|tag| KeptImageId::of_image(&tag.name).is_some()) {
            for target in tag.targets.iter().filter(|it| !it.is_from_registry && !it.nodes.is_empty()) {
                let held = self.add(Storage::ImageStore, target.image, &tag.name);
                held.image.tags.insert(tag.name.clone());
                held.holders.extend(&target.nodes);
                held.is_confirmed = true;
            }
        }
    }

    fn add_kept(&mut self, view: &View, kept: &KeptImage) {
        let reference = kept.name.parse::<Reference>().ok();
        let pinned = KeptImage::full_id(&kept.name).or_else(|| reference.as_ref()?.digest());
        let follows_registry = pinned.is_none()
            && reference.is_some_and(|it| matches!(it.registry_location(), RegistryLocation::Cluster { .. }));
        let tagged = view.image_tag(&kept.name).into_iter().flat_map(|tag| &tag.targets).map(|it| it.image);
        for digest in pinned.into_iter().chain(kept.resolved.values().map(|it| it.image)).chain(tagged) {
            let is_covered = self.images.contains_key(&(Storage::Registry, digest))
                || (follows_registry && self.pushed.contains(&digest));
            if !is_covered {
                let held = self.add(Storage::ImageStore, digest, &kept.name);
                held.holders.extend(kept.holders());
                held.is_confirmed |= !kept.last_holders.is_empty();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{
        ImageTag, ManifestHints, ManifestReference, ManifestReferenceId, Meta, ResolvedImage, ServiceId,
        TagTarget, Timestamp, Version,
    };
    use store::Change;

    use super::*;

    fn id() -> Digest {
        Digest::of(b"configuration")
    }

    fn manifest() -> Digest {
        Digest::of(b"manifest")
    }

    fn kept(name: &str, change: fn(&mut KeptImage)) -> Change {
        let mut image = KeptImage::new(name, ServiceId::from_bits(1)).expect("the name is valid");
        change(&mut image);
        Change::Put(image.into())
    }

    fn resolve(image: &mut KeptImage) {
        image.resolved.insert("amd64".into(), ResolvedImage { image: id(), based_on: Version(1) });
    }

    fn tag(change: fn(&mut TagTarget)) -> Change {
        let mut target = TagTarget {
            architecture: "amd64".into(),
            image: id(),
            nodes: vec![NodeId::from_bits(1)],
            tagged_at: Timestamp(0),
            is_from_registry: false,
            superseded: None,
            has_run: false,
        };
        change(&mut target);
        Change::Put(ImageTag { targets: vec![target], ..ImageTag::new("docker.io/library/shop:1") }.into())
    }

    fn push() -> Change {
        let repository: image_reference::RepositoryName = "shop".parse().expect("the name is valid");
        let hints = ManifestHints { image: Some(id()), ..ManifestHints::default() };
        let kind = ManifestReferenceKind::Manifest { media_type: String::new(), subject: None, hints };
        let id = ManifestReferenceId::of_manifest(&repository, manifest());
        Change::Put(
            ManifestReference { id, meta: Meta::default(), repository, digest: manifest(), kind }.into(),
        )
    }

    #[test]
    fn each_image_without_an_outside_registry_is_listed_once() {
        let (stored, pushed) = (Some((Storage::ImageStore, id())), Some((Storage::Registry, manifest())));
        let (by_id, by_manifest) =
            (format!("shop:1@{}", id()), format!("localhost:5000/shop@{}", manifest()));
        for (case, changes, expected) in [
            ("built", vec![tag(|_| {})], stored),
            ("pulled", vec![tag(|it| it.is_from_registry = true)], None),
            ("built and used", vec![tag(|_| {}), kept(&by_id, |_| {})], stored),
            ("rollback target", vec![kept(&by_id, |_| {})], stored),
            ("id", vec![kept(&id().to_string(), |_| {})], stored),
            ("removed tag", vec![kept("shop:1", resolve)], stored),
            ("archive", vec![kept(&ProjectArchive::new("shop", id()).to_string(), |_| {})], stored),
            ("outside", vec![kept(&by_id, |it| it.is_in_registry = true)], None),
            ("pushed and pinned", vec![push(), kept(&by_manifest, |_| {})], pushed),
            ("pushed and resolved", vec![push(), kept("localhost:5000/shop:1", resolve)], pushed),
            ("deleted", vec![kept(&by_manifest, |_| {})], Some((Storage::ImageStore, manifest()))),
        ] {
            let mut view = View::default();
            for change in &changes {
                view.apply_unchecked(change);
            }

            let listed: Vec<_> =
                cluster_images(&view).iter().map(|it| (it.image.storage, it.image.digest)).collect();

            assert_eq!(listed, Vec::from_iter(expected), "{case}");
        }
    }
}
