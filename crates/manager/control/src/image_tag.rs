//! The tags of the cluster, which all nodes read and change, and the last resolutions of the tags of services.

use std::collections::{BTreeMap, BTreeSet};

use consensus::{Proposer, UpdateError};
use image_reference::{Digest, Reference};
use model::{ImageTag, KeptImage, NodeId, ResolvedImage, TagChange, TagLookup, Version};
use store::{Change, Key, View};
use tonic::{Request, Response, Status};
use wire::pb;
use wire::pb::image_tags_server::{self, ImageTagsServer};

use crate::attachment::calling_node;
use crate::{Control, Error, ErrorKind};

/// The calls of nodes on the tags of the cluster, on any manager.
#[derive(Clone)]
pub struct ImageTags {
    proposer: Proposer,
}

impl ImageTags {
    /// Creates the service with this manager's proposer.
    pub fn new(proposer: Proposer) -> Self {
        Self { proposer }
    }

    /// Returns the gRPC service.
    pub fn service(&self) -> ImageTagsServer<Self> {
        ImageTagsServer::new(self.clone())
    }

    /// Returns what the log says about a complete reference, for a node of this architecture.
    pub async fn look_up(&self, name: &str, architecture: &str) -> Result<TagLookup, Error> {
        let view = self.proposer.read_linearizable().await.map_err(UpdateError::from)?;
        require_tags(&view)?;
        Ok(look_up(&view, name, architecture))
    }

    /// Applies changes of the tags of a node. Returns the names that do not mean the image of their change.
    pub async fn publish(
        &self,
        node: NodeId,
        tags: &BTreeMap<String, TagChange>,
    ) -> Result<Vec<String>, Error> {
        let mut differing = Vec::new();
        let decide = |view: &View| {
            let (changes, names) = publish(view, node, tags, ImageTag::COUNT_MAX);
            differing = names;
            Ok::<_, Error>(changes)
        };
        require_tags(&self.proposer.update(decide).await?)?;
        Ok(differing)
    }

    /// Records the image that a node has pulled for the tag of a service. Returns `false` if the name has got another
    /// meaning since the node's lookup.
    pub async fn record_resolution(
        &self,
        node: NodeId,
        name: &str,
        architecture: &str,
        resolved: ResolvedImage,
    ) -> Result<bool, Error> {
        let decide = |view: &View| {
            let changes =
                may_resolve(view, node, name).then(|| resolve(view, node, name, architecture, resolved));
            Ok::<_, Error>(changes.unwrap_or_default())
        };
        let view = self.proposer.update(decide).await?;
        if look_up(&view, name, architecture).is_outdated(resolved.image, architecture) {
            return Ok(false);
        }
        let last = view.kept_image(name).and_then(|kept| kept.resolved.get(architecture));
        Ok(last.is_none_or(|last| last.image == resolved.image || last.based_on <= resolved.based_on))
    }
}

impl Control {
    /// Deletes the tag of the cluster with this complete reference, unless a service needs it. The tags of nodes stay.
    pub async fn remove_image_tag(&self, name: &str) -> Result<(), Error> {
        let decide = |view: &View| {
            let old = view.image_tag(name).ok_or_else(|| Error::not_found("tag", name))?;
            // Without the tag, each node would take its own image of that name, which may be older.
            if view.needed_tags().contains(name) {
                let text = format!(
                    "a service or one of its revisions needs the tag {name}: build, tag or push another image to replace it"
                );
                return Err(Error::new(ErrorKind::FailedPrecondition, text));
            }
            Ok(vec![Change::Delete(Key::ImageTag(old.id), old.meta.version)])
        };
        self.proposer.update(decide).await.map(|_| ())
    }
}

fn require_tags(view: &View) -> Result<(), Error> {
    let missing = || Error::new(ErrorKind::Unavailable, "the nodes have not reported their images yet");
    view.has_image_tags().then_some(()).ok_or_else(missing)
}

fn look_up(view: &View, name: &str, architecture: &str) -> TagLookup {
    let kept = view.kept_image(name);
    let lookup = TagLookup {
        targets: view.image_tag(name).map(|tag| tag.targets.clone()).unwrap_or_default(),
        resolved: kept.and_then(|kept| kept.resolved.get(architecture)).map(|resolved| resolved.image),
        is_kept: kept.is_some(),
        holders: kept.map(|kept| kept.last_holders.clone()).unwrap_or_default(),
        version: Version(view.index()),
    };
    if !lookup.holders.is_empty() {
        return lookup;
    }
    let nodes = lookup.target(architecture).into_iter().flat_map(|target| &target.nodes);
    let holders = nodes.map(|node| node_name(view, *node)).collect();
    TagLookup { holders, ..lookup }
}

fn node_name(view: &View, node: NodeId) -> String {
    view.node(node).map_or_else(|| node.to_string(), |node| node.name())
}

/// Returns a resolution that outranks those of all lookups so far.
fn latest(view: &View, image: Digest) -> ResolvedImage {
    ResolvedImage { image, based_on: Version(view.index() + 1) }
}

/// Returns `true` for the nodes of tasks, and for keepers unless their copy would replace a build.
fn may_resolve(view: &View, node: NodeId, name: &str) -> bool {
    let Some(kept) = view.kept_image(name) else { return false };
    let is_built =
        view.image_tag(&kept.name).is_some_and(|tag| tag.targets.iter().any(|it| !it.is_from_registry));
    let services: BTreeSet<_> = view.services_with_image(kept.id).collect();
    (kept.keepers.contains_key(&node) && !is_built)
        || view.tasks_on_node(node).any(|task| services.contains(&task.service))
}

fn has_room(kept: &KeptImage, architecture: &str) -> bool {
    kept.resolved.len() < ImageTag::ENTRIES_MAX || kept.resolved.contains_key(architecture)
}

/// Returns the changes for a resolution. A build outranks the image that it has superseded, in any order of reports.
fn resolve(
    view: &View,
    node: NodeId,
    name: &str,
    architecture: &str,
    resolved: ResolvedImage,
) -> Vec<Change> {
    let lookup = look_up(view, name, architecture);
    if lookup.is_outdated(resolved.image, architecture) {
        return Vec::new();
    }
    let Some(tag) = view.image_tag(name).filter(|_| lookup.is_first_run(resolved.image, architecture)) else {
        return Vec::from_iter(record(view, node, name, architecture, resolved));
    };
    let mut tag = ImageTag::clone(tag);
    tag.targets.iter_mut().for_each(|target| target.has_run |= target.image == resolved.image);
    let kept = record(view, node, name, architecture, latest(view, resolved.image));
    kept.into_iter().chain([Change::Put(tag.into())]).collect()
}

fn record(
    view: &View,
    node: NodeId,
    name: &str,
    architecture: &str,
    resolved: ResolvedImage,
) -> Option<Change> {
    let mut kept = KeptImage::clone(view.kept_image(name)?);
    let is_current = kept.resolved.get(architecture).is_none_or(|last| last.based_on <= resolved.based_on);
    let is_changed = is_current
        && has_room(&kept, architecture)
        && kept.record_resolution(architecture, latest(view, resolved.image), node_name(view, node));
    is_changed.then(|| Change::Put(kept.into()))
}

/// Returns the changes of the state, and the names that do not mean the image of their change.
fn publish(
    view: &View,
    node: NodeId,
    tags: &BTreeMap<String, TagChange>,
    count_max: usize,
) -> (Vec<Change>, Vec<String>) {
    let (mut changes, mut differing, mut count) = (Vec::new(), Vec::new(), view.image_tag_count());
    let mut needed = None;
    for (name, requested) in tags {
        let old = view.image_tag(name).map_or_else(|| ImageTag::new(name), |tag| ImageTag::clone(tag));
        let mut new = old.clone();
        let change = &old.effect_of(node, requested);
        // Commands during the conversion of tags take precedence over it, but offers must not.
        let is_accepted = view.has_image_tags() || !matches!(change, TagChange::Offer(_));
        if is_accepted && is_valid(name, change) && (count < count_max || !old.targets.is_empty()) {
            // A removed node never withdraws its tags.
            for target in new.targets.iter_mut().filter(|target| target.nodes.contains(&node)) {
                target.nodes.retain(|other| *other == node || view.node(*other).is_some());
            }
            new.apply(node, change);
            if let (TagChange::Assign(_), Some(target)) = (change, new.targets.last_mut()) {
                let before = old.targets.iter().find(|it| it.architecture == target.architecture);
                let resolved = view.kept_image(name).and_then(|kept| kept.resolved.get(&target.architecture));
                target.succeed(before, resolved.map(|it| it.image));
            }
            if *change == TagChange::Withdraw
                && !needed.get_or_insert_with(|| view.needed_tags()).contains(name.as_str())
            {
                new.remove_withdrawn();
            }
            count += usize::from(old.targets.is_empty() && !new.targets.is_empty());
        }
        if let TagChange::Assign(target) | TagChange::Offer(target) = requested
            && !new.has_image(target.image)
        {
            differing.push(name.clone());
        }
        changes.extend(write(view, &old, new, change));
    }
    (changes, differing)
}

fn is_valid(name: &str, change: &TagChange) -> bool {
    let (TagChange::Assign(target) | TagChange::Offer(target)) = change else { return true };
    let complete = name.parse::<Reference>().ok().filter(|it| it.digest().is_none()).map(|it| it.to_string());
    complete.as_deref() == Some(name) && name.len().max(target.architecture.len()) <= ImageTag::NAME_BYTES_MAX
}

/// Returns the changes that replace a tag, and let the services that follow it do so in the same entry.
fn write(view: &View, old: &ImageTag, new: ImageTag, change: &TagChange) -> Vec<Change> {
    let mut changes = Vec::new();
    if let Some(before) = view.kept_image(&old.name) {
        let mut kept = KeptImage::clone(before);
        follow(view, &mut kept, old, &new, change);
        changes.extend((kept != **before).then(|| Change::Put(kept.into())));
    }
    if new != *old {
        changes.push(match new.targets.is_empty() {
            true => Change::Delete(Key::ImageTag(old.id), old.meta.version),
            false => Change::Put(new.into()),
        });
    }
    changes
}

fn follow(view: &View, kept: &mut KeptImage, old: &ImageTag, new: &ImageTag, change: &TagChange) {
    let (TagChange::Assign(changed) | TagChange::Offer(changed)) = change else {
        // Services keep the image of a removed tag.
        for target in &old.targets {
            let is_tagged = new.targets.iter().any(|it| it.image == target.image && !it.nodes.is_empty());
            if !is_tagged && has_room(kept, &target.architecture) {
                kept.resolved.entry(target.architecture.clone()).or_insert(latest(view, target.image));
            }
        }
        return;
    };
    let Some(target) = new.targets.iter().find(|target| target.image == changed.image) else { return };
    let is_later = match kept.resolved.contains_key(&target.architecture) {
        true => matches!(change, TagChange::Assign(_)),
        false => !old.has_image(target.image) && has_room(kept, &target.architecture),
    };
    if is_later && let Some(node) = target.nodes.last() {
        kept.record_resolution(&target.architecture, latest(view, target.image), node_name(view, *node));
    }
    kept.retry_failed();
}

#[tonic::async_trait]
impl image_tags_server::ImageTags for ImageTags {
    async fn look_up(&self, request: Request<pb::TagName>) -> Result<Response<pb::TagLookup>, Status> {
        calling_node(&request)?;
        let pb::TagName { name, architecture } = request.into_inner();
        Ok(Response::new((&self.look_up(&name, &architecture).await?).into()))
    }

    async fn publish(&self, request: Request<pb::TagChanges>) -> Result<Response<pb::TagsPublished>, Status> {
        let node = calling_node(&request)?;
        let tags: Result<BTreeMap<_, _>, _> =
            request.into_inner().changes.into_iter().map(<(String, TagChange)>::try_from).collect();
        let tags = tags.map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(Response::new(pb::TagsPublished { differing: self.publish(node, &tags).await? }))
    }

    async fn record_resolution(
        &self,
        request: Request<pb::TagResolution>,
    ) -> Result<Response<pb::ResolutionRecorded>, Status> {
        let node = calling_node(&request)?;
        let pb::TagResolution { name, digest, based_on, architecture } = request.into_inner();
        let image = Digest::from_bytes(&digest).filter(|_| architecture.len() <= ImageTag::NAME_BYTES_MAX);
        let image = image.ok_or_else(|| Status::invalid_argument("invalid digest or architecture"))?;
        let resolved = ResolvedImage { image, based_on: Version(based_on) };
        let is_current = self.record_resolution(node, &name, &architecture, resolved).await?;
        Ok(Response::new(pb::ResolutionRecorded { is_current }))
    }
}

#[cfg(test)]
mod tests {
    use model::{KeeperState, ServiceId, TagTarget};
    use testkit::notation::{NOW, id_bits, parse};

    use super::*;

    const SHOP: &str = "docker.io/library/shop:1";

    fn node() -> NodeId {
        NodeId::from_bits(id_bits("a"))
    }

    fn commit(view: &mut View, changes: Vec<Change>) {
        view.apply(view.index() + 1, NOW, changes).expect("the changes are based on this view");
    }

    fn assign(image: &[u8]) -> TagChange {
        TagChange::Assign(TagTarget {
            architecture: "amd64".into(),
            image: Digest::of(image),
            nodes: Vec::new(),
            tagged_at: NOW,
            is_from_registry: false,
            superseded: None,
            has_run: false,
        })
    }

    /// Returns `true` if a cluster with room for one tag accepts the change.
    fn change(view: &mut View, name: &str, change: TagChange) -> bool {
        let (changes, differing) = publish(view, node(), &BTreeMap::from([(name.to_owned(), change)]), 1);
        commit(view, changes);
        differing.is_empty()
    }

    /// Returns a cluster in which a service follows a tag that means the image `first`.
    fn cluster() -> View {
        let mut view = parse("node a");
        change(&mut view, SHOP, assign(b"first"));
        let kept = KeptImage::new(SHOP, ServiceId::from_bits(1)).expect("the name is a reference");
        commit(&mut view, vec![Change::Put(kept.into())]);
        view
    }

    #[test]
    fn slow_report_never_moves_a_resolution_back() {
        let mut view = cluster();
        let report = |view: &View, image: &[u8], based_on| {
            record(view, node(), SHOP, "amd64", ResolvedImage { image: Digest::of(image), based_on })
        };

        let before_pull = Version(view.index());
        let pull = report(&view, b"pulled", before_pull).unwrap();
        commit(&mut view, vec![pull]);
        assert!(report(&view, b"slow", before_pull).is_none());

        // The second command assigns the image that is recorded already.
        for _ in 0..2 {
            let before_build = Version(view.index());
            change(&mut view, SHOP, assign(b"built"));
            assert!(report(&view, b"slow", before_build).is_none());
        }
        assert_eq!(look_up(&view, SHOP, "amd64").resolved, Some(Digest::of(b"built")));
    }

    #[test]
    fn build_that_has_run_outranks_only_the_superseded_image() {
        // `+` builds an image. The others are resolutions, of the registry in upper case.
        for (steps, expected) in [
            ("A +b A", "A"),
            ("A +b b A", "b"),
            ("A +b A b A", "b"),
            ("A +b b +c A", "c"),
            ("A +b b C", "C"),
            ("A +b b C +d C", "C"),
            ("+b b A", "A"),
        ] {
            let mut view = cluster();

            for step in steps.split(' ') {
                if let Some(image) = step.strip_prefix('+') {
                    change(&mut view, SHOP, assign(image.as_bytes()));
                } else {
                    let changes =
                        resolve(&view, node(), SHOP, "amd64", latest(&view, Digest::of(step.as_bytes())));
                    commit(&mut view, changes);
                }
            }

            assert_eq!(
                look_up(&view, SHOP, "amd64").resolved,
                Some(Digest::of(expected.as_bytes())),
                "{steps}"
            );
        }
    }

    #[test]
    fn service_keeps_the_image_of_a_removed_tag() {
        let mut view = cluster();

        change(&mut view, SHOP, TagChange::Withdraw);

        assert!(view.image_tag(SHOP).is_some());
        assert_eq!(look_up(&view, SHOP, "amd64").resolved, Some(Digest::of(b"first")));
    }

    #[test]
    fn removed_tag_stays_only_if_a_service_needs_its_name() {
        for (name, stays) in [(SHOP, true), ("shop:2", false)] {
            let mut view = parse("node a");
            change(&mut view, SHOP, assign(b"first"));
            let kept = KeptImage::new(&format!("{name}@{}", Digest::of(b"first")), ServiceId::from_bits(1));
            commit(&mut view, vec![Change::Put(kept.unwrap().into())]);

            change(&mut view, SHOP, TagChange::Withdraw);

            assert_eq!(view.image_tag(SHOP).is_some(), stays);
        }
    }

    #[test]
    fn node_without_a_task_resolves_only_as_the_keeper_of_a_name_without_a_build() {
        for (name, is_keeper, expected) in [("db", false, false), ("db", true, true), (SHOP, true, false)] {
            let mut view = parse("node a");
            change(&mut view, SHOP, assign(b"first"));
            let mut kept = KeptImage::new(name, ServiceId::from_bits(1)).unwrap();
            kept.keepers.extend(is_keeper.then(|| (node(), KeeperState::Wanted)));
            commit(&mut view, vec![Change::Put(kept.into())]);

            assert_eq!(may_resolve(&view, node(), name), expected);
        }
    }

    #[test]
    fn resolutions_of_a_name_are_bounded() {
        let mut view = cluster();

        for architecture in 0..=ImageTag::ENTRIES_MAX {
            let change =
                record(&view, node(), SHOP, &architecture.to_string(), latest(&view, Digest::of(b"a")));
            commit(&mut view, Vec::from_iter(change));
        }

        assert_eq!(view.kept_image(SHOP).unwrap().resolved.len(), ImageTag::ENTRIES_MAX);
    }

    #[test]
    fn full_cluster_accepts_no_further_tag() {
        let mut view = cluster();

        assert!(!change(&mut view, "docker.io/library/shop:2", assign(b"second")));
        assert!(change(&mut view, SHOP, assign(b"second")));
    }

    #[test]
    fn pull_replaces_the_build_of_another_node_only_if_the_registry_has_moved() {
        // The node `a` pulls the earlier image, if any, and then builds.
        for (earlier, puller, pulled, expected) in [
            (None, "b", "A", "build"),
            (Some("A"), "b", "A", "build"),
            (Some("A"), "b", "B", "B"),
            (Some("A"), "a", "A", "A"),
        ] {
            let pull = |image: &str| {
                let TagChange::Assign(target) = assign(image.as_bytes()) else { unreachable!() };
                TagChange::Pull(TagTarget { is_from_registry: true, ..target })
            };
            let mut view = parse("node a | node b");
            for step in earlier.map(pull).into_iter().chain([assign(b"build")]) {
                change(&mut view, SHOP, step);
            }

            let tags = BTreeMap::from([(SHOP.to_owned(), pull(pulled))]);
            let (changes, differing) = publish(&view, NodeId::from_bits(id_bits(puller)), &tags, 1);
            commit(&mut view, changes);

            assert!(view.image_tag(SHOP).unwrap().has_image(Digest::of(expected.as_bytes())), "{tags:?}");
            assert!(differing.is_empty());
        }
    }
}
