//! Which nodes keep the images that no external registry has: those that were built or loaded on a node, and those in
//! the registry of the cluster. Two nodes have each of them as long as a service uses it.

use std::collections::{BTreeMap, BTreeSet};

use image_reference::{Digest, Reference, RegistryLocation};
use model::{Availability, MountKind, Node, NodeId, NodeState, Service, ServiceId, ServiceSpec};
use store::View;

use crate::tracker::{InventoryChange, Tracker};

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
    /// What `image` resolves to. A tag that has moved is announced again.
    pub digest: Digest,
}

/// The copies that nodes were told to keep.
#[derive(Debug, Default)]
pub(crate) struct AnnouncedCopies {
    /// The view of the last update.
    view: View,
    by_service: BTreeMap<ServiceId, BTreeSet<ImageCopy>>,
    /// The nodes that were told to keep anything. Others connect without a pass over all services.
    nodes: BTreeSet<NodeId>,
}

/// The services whose copies are planned.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Scope {
    All,
    /// Those that were written since the last update.
    Written,
}

impl AnnouncedCopies {
    /// Plans copies, and returns those to announce.
    pub(crate) fn update(&mut self, view: &View, tracker: &Tracker, scope: Scope) -> Vec<ImageCopy> {
        let previous = std::mem::replace(&mut self.view, view.clone());
        let mut ids: BTreeSet<ServiceId> = store::changed_services(&previous, view).collect();
        if let Scope::All = scope {
            ids.extend(view.services().map(|service| service.id));
        }
        let mut added = Vec::new();
        for id in ids {
            let announced = self.by_service.remove(&id).unwrap_or_default();
            let copies = view.service(id).map(|service| plan(view, tracker, service)).unwrap_or_default();
            added.extend(copies.difference(&announced).cloned());
            self.by_service.extend((!copies.is_empty()).then_some((id, copies)));
        }
        self.nodes.extend(added.iter().map(|copy| copy.node));
        added
    }

    /// Lets the copies that a node may have removed be announced again.
    pub(crate) fn remove_content(&mut self, node: NodeId, change: &InventoryChange) {
        if (change.removed.is_empty() && change.untagged.is_empty()) || !self.nodes.contains(&node) {
            return;
        }
        let removed = BTreeSet::from_iter(&change.removed);
        // The node's registry may keep the manifest of a removed image. A pinned image that still exists costs no request.
        let may_be_removed = |copy: &ImageCopy| {
            removed.contains(&copy.digest) || (!change.untagged.is_empty() && copy.image.contains('@'))
        };
        for copies in self.by_service.values_mut() {
            copies.retain(|copy| copy.node != node || !may_be_removed(copy));
        }
    }

    /// Lets the copies of a node be announced again.
    pub(crate) fn remove_node(&mut self, node: NodeId) {
        if self.nodes.remove(&node) {
            self.by_service.values_mut().for_each(|copies| copies.retain(|copy| copy.node != node));
        }
    }
}

/// Returns the copies that nodes have to keep for a service. Nodes that have an image already are preferred.
fn plan(view: &View, tracker: &Tracker, service: &Service) -> BTreeSet<ImageCopy> {
    images_by_owner(service).flat_map(|(owner, image)| copies_of(view, tracker, &owner, image)).collect()
}

fn images_by_owner(service: &Service) -> impl Iterator<Item = (String, &str)> {
    let pending = service
        .revisions
        .pending()
        .into_iter()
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
    let second = if holders.len() < COPIES { second_node(view, tracker, holder, digest) } else { None };
    let nodes = holders.into_iter().chain(second);
    nodes.map(|node| ImageCopy { node, owner: owner.to_owned(), image: image.to_owned(), digest }).collect()
}

/// Chooses the node for the second copy by its XOR distance to the digest: the same node each time, and another one for
/// each image.
fn second_node(view: &View, tracker: &Tracker, holder: &Node, digest: Digest) -> Option<NodeId> {
    let key = u128::from_be_bytes(*digest.as_bytes().first_chunk()?);
    tracker.nodes().filter(|node| *node != holder.id).fold(None, |nearest: Option<NodeId>, node| {
        let is_nearer = nearest.is_none_or(|nearest| node.bits() ^ key < nearest.bits() ^ key);
        if is_nearer && view.node(node).is_some_and(|node| can_keep(node, holder)) {
            Some(node)
        } else {
            nearest
        }
    })
}

/// Returns the digest of an image if no external registry has it.
pub(super) fn local_digest(tracker: &Tracker, image: &Reference) -> Option<Digest> {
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
    use crate::tracker::TaggedImage;

    /// Returns a tracker in which some nodes have the images `shop:1` and `localhost:5000/shop:1`.
    fn tracker(view: &View, holders: &[&str]) -> Tracker {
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
        tracker
    }

    fn check(cluster: &str, holders: &[&str], expected: &[&str]) {
        let view = notation::parse(cluster);

        let copies = AnnouncedCopies::default().update(&view, &tracker(&view, holders), Scope::All);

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
        let (web, Service { spec, spec_version, .. }) =
            (service("web image=shop:1"), service("web image=shop:2"));
        let web = notation::with_pending_update(web, spec, spec_version);

        let images: std::collections::BTreeMap<_, _> = images_by_owner(&web).collect();

        assert_eq!(Vec::from_iter(images.into_values()), ["shop:1", "shop:2"]);
    }

    #[test]
    fn manifest_of_a_registry_on_a_node_is_kept_in_each_spelling() {
        let digest = Digest::of(b"manifest");

        for registry in ["localhost", "LocalHost:5000", "127.0.0.1:5001", "[::1]", "[::1]:5000"] {
            let image: Reference = format!("{registry}/shop@{digest}").parse().unwrap();

            assert_eq!(local_digest(&Tracker::default(), &image), Some(digest), "{registry}");
        }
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

    #[test]
    fn write_plans_only_the_copies_of_its_service() {
        let before = notation::parse("node a | web image=shop:1");
        let after = notation::parse("node a | web image=shop:1 | api image=shop:1");
        let (tracker, mut announced) = (tracker(&before, &["a"]), AnnouncedCopies::default());
        let id = |name| after.service_by_name(name).unwrap().id.to_string();
        announced.update(&before, &tracker, Scope::All);
        announced.remove_node(NodeId::from_bits(notation::id_bits("a")));
        let mut owners = |view, scope| -> Vec<String> {
            announced.update(view, &tracker, scope).into_iter().map(|copy| copy.owner).collect()
        };

        assert_eq!(owners(&after, Scope::Written), [id("api")]);
        assert_eq!(owners(&after, Scope::All), [id("web")]);
        assert!(owners(&before, Scope::Written).is_empty());
        assert_eq!(announced.by_service.len(), 1);
    }
}
