//! Which nodes keep the images that no external registry has: those that were built or loaded on a node, and those in
//! the registry of the cluster. Two nodes have each of them as long as a service uses it.

use std::collections::BTreeSet;

use image_reference::{Digest, Reference};
use model::{Availability, MountKind, Node, NodeId, NodeState, Service, ServiceSpec};
use store::View;

use crate::tracker::Tracker;

/// The number of nodes that keep an image.
const COPIES: usize = 2;

/// An image that a node has to keep for a service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ImageCopy {
    pub node: NodeId,
    /// The id of the service, followed by `-pending` for its pending update, and by the target of a mounted image.
    pub owner: String,
    /// The image as in the specification of the service.
    pub image: String,
}

/// Returns the copies that nodes have to keep. Nodes that have an image already are preferred.
pub(crate) fn plan(view: &View, tracker: &Tracker) -> BTreeSet<ImageCopy> {
    let images = view.services().flat_map(|service| images_by_owner(service));
    images.flat_map(|(owner, image)| copies_of(view, tracker, &owner, image)).collect()
}

fn images_by_owner(service: &Service) -> impl Iterator<Item = (String, &str)> {
    let pending = service
        .pending
        .iter()
        .flat_map(|pending| images_of(format!("{}-pending", service.id), &pending.spec));
    images_of(service.id.to_string(), &service.spec).chain(pending)
}

fn images_of(owner: String, spec: &ServiceSpec) -> impl Iterator<Item = (String, &str)> {
    let container = &spec.task.container;
    let mounts = container.mounts.iter().filter(|mount| matches!(mount.kind, MountKind::Image { .. }));
    let mounted = mounts.map(|mount| (mount.target.as_str(), mount.source.as_str()));
    mounted
        .chain([("", container.image.as_str())])
        .map(move |(target, image)| (format!("{owner}{target}"), image))
}

fn copies_of(view: &View, tracker: &Tracker, owner: &str, image: &str) -> Vec<ImageCopy> {
    let Some(digest) = image.parse().ok().and_then(|image| local_digest(tracker, &image)) else {
        return Vec::new();
    };
    let holders: Vec<NodeId> = tracker.holders(digest).take(COPIES).collect();
    let Some(holder) = holders.first().and_then(|node| view.node(*node)) else { return Vec::new() };
    let mut candidates: Vec<NodeId> = tracker.nodes().filter(|node| !holders.contains(node)).collect();
    candidates.retain(|node| view.node(*node).is_some_and(|node| can_keep(node, holder)));
    // The same node each time, and another one for each image.
    candidates.sort_by_key(|node| Digest::of(&[digest.as_bytes(), &node.bits().to_be_bytes()].concat()));
    let missing = COPIES - holders.len();
    let nodes = holders.into_iter().chain(candidates.into_iter().take(missing));
    nodes.map(|node| ImageCopy { node, owner: owner.to_owned(), image: image.to_owned() }).collect()
}

/// Returns the digest of an image if no external registry has it.
fn local_digest(tracker: &Tracker, image: &Reference) -> Option<Digest> {
    let host = image.registry().rsplit_once(':').map_or(image.registry(), |(host, _port)| host);
    let is_in_cluster = matches!(host, "localhost" | "127.0.0.1" | "[::1]");
    let tagged = image.tag().map(|tag| format!("{}:{tag}", image.name()));
    match (image.digest(), tagged) {
        (Some(digest), _) if is_in_cluster => Some(digest),
        // Images that were never in a registry are pinned to their ids.
        (Some(digest), _) => tracker.is_image_id(digest).then_some(digest),
        (None, Some(name)) => tracker.find_image(&name).map(|tagged| tagged.image),
        (None, None) => None,
    }
}

fn can_keep(node: &Node, holder: &Node) -> bool {
    let architecture =
        |node: &Node| node.description.as_ref().map(|description| description.platform.architecture.clone());
    node.status.state == NodeState::Ready
        && node.spec.availability == Availability::Active
        && !node.has_disk_pressure()
        && architecture(node) == architecture(holder)
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;
    use crate::tracker::{InventoryChange, TaggedImage};

    /// Checks the copies of a cluster whose nodes have the images `shop:1` and `localhost:5000/shop:1`.
    fn check(cluster: &str, holders: &[&str], expected: &[&str]) {
        let view = notation::parse(cluster);
        let mut tracker = Tracker::default();
        let image = Digest::of(b"shop");
        for node in view.nodes() {
            tracker.connect(node.id);
        }
        for holder in holders {
            let tagged = TaggedImage { tagged_at_ms: 1, image, is_from_registry: false };
            let tagged = vec![("docker.io/library/shop:1".to_owned(), tagged)];
            let change = InventoryChange { added: vec![image], tagged, ..InventoryChange::default() };
            tracker.update(NodeId::from_bits(notation::id_bits(holder)), change);
        }

        let copies = plan(&view, &tracker);

        let nodes: Vec<_> = copies.iter().map(|copy| notation::name_from_id_bits(copy.node.bits())).collect();
        assert_eq!(nodes, expected, "{cluster} with {holders:?}");
    }

    #[test]
    fn two_nodes_keep_an_image_that_no_registry_has() {
        let digest = Digest::of(b"shop");
        let pinned = format!("web image=shop:1@{digest}");

        check(&format!("node a | node b | {pinned}"), &["a"], &["a", "b"]);
        check(&format!("node a | node b | node c | {pinned}"), &["a", "c"], &["a", "c"]);
        check(&format!("node a | node b | web image=shop:moved@{digest}"), &["a"], &["a", "b"]);
        check(&format!("node a | {pinned}"), &["a"], &["a"]);
        check(&format!("node a | node b | {pinned}"), &[], &[]);
        check("node a | node b | web image=nginx:1 image-mount=shop:1", &["b"], &["a", "b"]);
        check("node a | node b | web image=shop:1", &["b"], &["a", "b"]);
        check(&format!("node a | node b | web image=localhost:5000/x@{digest}"), &["b"], &["a", "b"]);
    }

    #[test]
    fn image_of_a_pending_update_is_kept_beside_the_running_one() {
        let service = |words| Service::clone(notation::parse(words).services().next().unwrap());
        let (mut web, Service { spec, spec_version, .. }) =
            (service("web image=shop:1"), service("web image=shop:2"));
        web.pending = Some(Box::new(model::PendingUpdate {
            spec,
            spec_version,
            since: notation::NOW,
            blockers: Vec::new(),
        }));

        let images: std::collections::BTreeMap<_, _> = images_by_owner(&web).collect();

        assert_eq!(Vec::from_iter(images.into_values()), ["shop:1", "shop:2"]);
    }

    #[test]
    fn images_of_external_registries_are_not_copied() {
        let other = Digest::of(b"manifest");

        check(&format!("node a | node b | web image=shop:1@{other}"), &["a"], &[]);
        check("node a | node b | web image=nginx:1", &["a"], &[]);
    }

    #[test]
    fn copies_are_on_nodes_that_can_use_them() {
        check("node a | node b plugin=Condition:disk-pressure | web image=shop:1", &["a"], &["a"]);
        check("node a | node b drain | node c arch=aarch64 | node d down | web image=shop:1", &["a"], &["a"]);
    }
}
