//! Tags and copies in format 4, where the leader derives them from the reports of nodes, and the conversion of the tags.

pub(crate) mod copies;
pub(crate) mod disconnected;

use std::collections::BTreeMap;

use model::{Cluster, FormatVersion, ImageTag, NodeId, Platform, TagChange, TagTarget, Timestamp};
use store::{Change, View};

use crate::tracker::{TaggedImage, Tracker};

/// The number of tags that one log entry converts.
const TAGS_PER_ENTRY: usize = 200;
/// Each node has an image of its own with this name.
const EMBEDDED_IMAGE: &str = "docker.io/drover/whoami:latest";

pub(crate) fn is_active(view: &View) -> bool {
    view.format() < FormatVersion::V5
}

/// Returns the next entry of the conversion, if one is due. The last one directs lookups to the log.
pub(crate) fn conversion(view: &View, tracker: &Tracker) -> Option<Vec<Change>> {
    let cluster = view.cluster().filter(|cluster| !is_active(view) && !cluster.has_image_tags)?;
    // Images without a tag are reported under their ids.
    let is_missing = |name: &str| {
        name.contains('/')
            && name.len() <= ImageTag::NAME_BYTES_MAX
            && name != EMBEDDED_IMAGE
            && view.image_tag(name).is_none()
    };
    let room = ImageTag::COUNT_MAX.saturating_sub(view.image_tag_count());
    let missing = tracker.tags().iter().filter(|(name, _)| is_missing(name)).take(TAGS_PER_ENTRY.min(room));
    let mut changes: Vec<Change> =
        missing.map(|(name, images)| Change::Put(convert(view, name, images).into())).collect();
    if changes.len() < TAGS_PER_ENTRY {
        changes.push(Change::Put(Cluster { has_image_tags: true, ..Cluster::clone(cluster) }.into()));
    }
    Some(changes)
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
    use image_reference::Digest;
    use testkit::notation::{NOW, parse};

    use super::*;
    use crate::tracker::InventoryChange;

    #[test]
    fn lookups_move_to_the_log_only_when_it_has_the_newest_image_of_every_tag() {
        let (mut view, mut tracker) = (parse("node a | node b"), Tracker::default());
        let cluster = Cluster { has_image_tags: false, ..Cluster::clone(view.cluster().unwrap()) };
        view.apply(view.index() + 1, NOW, vec![Change::Put(cluster.into())]).unwrap();
        for (node, (content, tagged_at_ms)) in view.node_ids().zip([(b"new", 2), (b"old", 1)]) {
            let image = TaggedImage { tagged_at_ms, image: Digest::of(content), is_from_registry: false };
            let names = (0..=TAGS_PER_ENTRY).map(|number| format!("docker.io/library/shop:{number}"));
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

        assert_eq!(steps, [(TAGS_PER_ENTRY, false), (TAGS_PER_ENTRY + 1, true)]);
        assert!(view.image_tags().all(|tag| tag.targets[0].image == Digest::of(b"new")));
    }
}
