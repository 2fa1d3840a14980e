//! The tags and keepers of a cluster that was migrated from format 4, in which only the nodes had them.

use std::collections::{BTreeMap, BTreeSet};

use image_reference::{Digest, Reference, RegistryLocation};
use model::{Cluster, ImageTag, KeeperState, KeptImage, NodeId, Platform, TagChange, TagTarget, Timestamp};
use store::{Change, View};

use crate::tracker::{TaggedImage, Tracker};

/// The number of tags and images that one log entry converts.
const OBJECTS_PER_ENTRY: usize = 200;
/// Each node has an image of its own with this name.
const EMBEDDED_IMAGE: &str = "docker.io/drover/whoami:latest";

/// Returns the next entry of the conversion, if one is due. The last one directs lookups to the log.
pub(crate) fn conversion(view: &View, tracker: &Tracker) -> Option<Vec<Change>> {
    let cluster = view.cluster().filter(|cluster| !view.awaits_migration() && !cluster.has_image_tags)?;
    // Images without a tag are reported under their ids.
    let is_missing = |name: &str| {
        name.contains('/')
            && name.len() <= ImageTag::NAME_BYTES_MAX
            && name != EMBEDDED_IMAGE
            && view.image_tag(name).is_none()
    };
    let room = ImageTag::COUNT_MAX.saturating_sub(view.image_tag_count());
    let missing =
        tracker.tags().iter().filter(|(name, _)| is_missing(name)).take(OBJECTS_PER_ENTRY.min(room));
    let mut changes: Vec<Change> =
        missing.map(|(name, images)| Change::Put(convert(view, name, images).into())).collect();
    let images = images_of_revisions(view, tracker).take(OBJECTS_PER_ENTRY - changes.len());
    changes.extend(images.map(|image| Change::Put(image.into())));
    if changes.len() < OBJECTS_PER_ENTRY {
        changes.push(Change::Put(Cluster { has_image_tags: true, ..Cluster::clone(cluster) }.into()));
    }
    Some(changes)
}

/// Returns the images of revisions that lack keepers and that only nodes have, with these nodes as their keepers.
fn images_of_revisions(view: &View, tracker: &Tracker) -> impl Iterator<Item = KeptImage> {
    let named = view.revisions().flat_map(|revision| {
        revision.spec.task.images().filter_map(move |name| KeptImage::new(name, revision.id.service))
    });
    let mut seen = BTreeSet::new();
    let missing =
        named.filter(move |image| view.kept_image_by_id(image.id).is_none() && seen.insert(image.id));
    missing.filter_map(move |mut image| {
        let name: Reference = image.name.parse().ok()?;
        let is_pulled = name.registry_location() == RegistryLocation::Outside
            && tracker.find_image(&image.name).is_some_and(|tagged| tagged.is_from_registry);
        let holders = tracker.holders(local_digest(tracker, &name)?).take(KeptImage::COPIES);
        image.keepers.extend(holders.map(|node| (node, KeeperState::Wanted)));
        (!is_pulled && !image.keepers.is_empty()).then_some(image)
    })
}

/// Returns the digest of an image if no external registry has it.
fn local_digest(tracker: &Tracker, image: &Reference) -> Option<Digest> {
    let is_in_cluster = image.registry_location() != RegistryLocation::Outside;
    let tagged = image.tag().map(|tag| format!("{}:{tag}", image.name()));
    match (image.digest(), tagged) {
        (Some(digest), _) if is_in_cluster => Some(digest),
        // Images that were never in a registry are pinned to their ids.
        (Some(digest), _) => tracker.is_image_id(digest).then_some(digest),
        (None, Some(name)) => tracker.find_image(&name).map(|tagged| tagged.image),
        (None, None) => None,
    }
}

/// Replays the tags of nodes in the order of their times. Reports lack the architecture, so that of the node is taken.
fn convert(view: &View, name: &str, images: &BTreeMap<NodeId, TaggedImage>) -> ImageTag {
    let mut by_time: Vec<_> = images.iter().map(|(node, image)| (*image, *node)).collect();
    by_time.sort();
    let mut tag = ImageTag::new(name);
    for (TaggedImage { tagged_at_ms, image, is_from_registry }, node) in by_time {
        let description = view.node(node).and_then(|node| node.description.as_ref());
        let architecture = description.map(|it| Platform::canonical_architecture(&it.platform.architecture));
        let target = TagTarget {
            architecture: architecture.unwrap_or_default(),
            image,
            nodes: Vec::new(),
            tagged_at: Timestamp(tagged_at_ms.saturating_mul(1_000_000)),
            is_from_registry,
            superseded: None,
            has_run: false,
        };
        tag.apply(node, &TagChange::Assign(target));
    }
    tag
}

#[cfg(test)]
mod tests {
    use testkit::notation::{NOW, parse};

    use super::*;
    use crate::tracker::InventoryChange;

    #[test]
    fn image_of_a_revision_gets_keepers_if_only_nodes_have_it() {
        let (id, manifest, gone) = (Digest::of(b"id"), Digest::of(b"manifest"), Digest::of(b"gone"));
        for (name, is_kept) in [
            (format!("shop:1@{id}"), true),
            (format!("localhost:5000/shop:1@{manifest}"), true),
            (format!("localhost:5000/shop:1@{gone}"), false),
            (format!("shop:1@{manifest}"), false),
            (format!("shop:1@{gone}"), false),
            ("shop:1".to_owned(), false),
        ] {
            let (mut view, mut tracker) = (parse("node a | web x0"), Tracker::default());
            let (node, service) = (view.node_ids().next().unwrap(), view.service_by_name("web").unwrap());
            let mut revision = model::Revision {
                id: model::RevisionId { service: service.id, number: 1 },
                meta: model::Meta::default(),
                stack_number: 0,
                at: NOW,
                user: String::new(),
                deployment: String::new(),
                action: model::RevisionAction::Create,
                restored_stack_number: None,
                state: model::RevisionState::Succeeded,
                spec: service.spec.clone(),
                registry_auth: None,
                served_ports: Default::default(),
            };
            revision.spec.task.container.image.clone_from(&name);
            view.apply_unchecked(&Change::Put(revision.into()));
            let pulled = TaggedImage { tagged_at_ms: 1, image: id, is_from_registry: true };
            let tagged = [("docker.io/library/shop:1".to_owned(), pulled)].into();
            tracker.connect(node);
            tracker.update(
                node,
                InventoryChange { added: [id, manifest].into(), tagged, ..InventoryChange::default() },
            );

            let images: Vec<_> = images_of_revisions(&view, &tracker).collect();

            assert_eq!(images.len(), usize::from(is_kept), "{name}");
            assert!(images.iter().all(|image| image.keepers.contains_key(&node)));
        }
    }

    #[test]
    fn lookups_move_to_the_log_only_when_it_has_the_newest_image_of_every_tag() {
        let (mut view, mut tracker) = (parse("node a | node b"), Tracker::default());
        let cluster = Cluster { has_image_tags: false, ..Cluster::clone(view.cluster().unwrap()) };
        view.apply(view.index() + 1, NOW, vec![Change::Put(cluster.into())]).unwrap();
        for (node, (content, tagged_at_ms)) in view.node_ids().zip([(b"new", 2), (b"old", 1)]) {
            let image = TaggedImage { tagged_at_ms, image: Digest::of(content), is_from_registry: false };
            let names = (0..=OBJECTS_PER_ENTRY).map(|number| format!("docker.io/library/shop:{number}"));
            let names = names.chain([EMBEDDED_IMAGE.to_owned(), image.image.to_string()]);
            let tagged = names.map(|name| (name, image)).collect();
            tracker.connect(node);
            tracker.update(node, InventoryChange { tagged, ..InventoryChange::default() });
        }

        let mut steps = Vec::new();
        while let Some(changes) = conversion(&view, &tracker) {
            view.apply(view.index() + 1, NOW, changes).unwrap();
            steps.push((view.image_tag_count(), view.has_image_tags()));
        }

        assert_eq!(steps, [(OBJECTS_PER_ENTRY, false), (OBJECTS_PER_ENTRY + 1, true)]);
        assert!(view.image_tags().all(|tag| tag.targets[0].image == Digest::of(b"new")));
    }
}
