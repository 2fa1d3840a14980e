//! The nodes that keep copies of the images of services.

mod expansion;
mod groups;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{
    Availability, KeeperState, KeptImage, KeptImageId, Node, NodeId, NodeState, ResolvedImage, Service,
    ServiceId, Version,
};
use store::{Draft, Env, ImageNeed, ServiceExtent, Touched, View};

/// The number of failing keepers after which no further node is asked: the image may not exist.
const FAILED_KEEPERS_MAX: usize = 4;

/// Keeps an object with two keepers per group of nodes for each needed image, and deletes the others.
pub fn reconcile_images(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    let mut images = BTreeSet::new();
    for service in affected_services(draft.view(), touched) {
        expansion::reconcile(draft, service);
        images.extend(reconcile_service(draft, service));
        confirm_copies(draft, service, env);
    }
    let is_deleted = |id: &KeptImageId| draft.view().kept_image_by_id(*id).is_none();
    if !matches!(touched, Touched::Only { .. }) || images.iter().any(is_deleted) {
        crate::withdrawn_tags::release(draft);
    }
    if touched.has_any_node() {
        images.extend(draft.view().kept_images().map(|image| image.id));
    }
    let is_mixed = !images.is_empty() && groups::is_mixed(draft.view());
    for id in images {
        let view = draft.view();
        let Some(stored) = view.kept_image_by_id(id) else { continue };
        let has_groups = is_mixed || !stored.can_be_copied();
        if !has_groups && is_settled(view, stored) {
            continue;
        }
        let mut image = KeptImage::clone(stored);
        renew_request(view, &mut image);
        record_lost_builders(view, &mut image);
        if has_groups {
            groups::reconcile(view, &mut image, env);
        } else {
            release_keepers(view, &mut image);
        }
        add_keepers(view, &mut image, env, &|_| true);
        if image != **stored {
            draft.put(image);
        }
    }
}

/// Follows the decisions of the other stages. Chooses the keepers of new images again once their tasks have nodes, which
/// fetch these images anyway, and has the copies confirmed for automatic rollbacks and for updates that were pending.
pub fn adjust_keepers(draft: &mut Draft, _touched: &Touched, env: &mut Env<'_>) {
    let created: Vec<_> = draft.view().kept_images_since(draft.base()).cloned().collect();
    let is_mixed = !created.is_empty() && groups::is_mixed(draft.view());
    for image in created {
        let mut image = KeptImage { keepers: BTreeMap::new(), ..KeptImage::clone(&image) };
        if is_mixed || !image.can_be_copied() {
            groups::reconcile(draft.view(), &mut image, env);
        }
        add_keepers(draft.view(), &mut image, env, &|_| true);
        draft.put(image);
    }
    let changed: Vec<_> = store::changed_services(draft.base(), draft.view()).collect();
    for service in changed {
        confirm_copies(draft, service, env);
    }
}

/// Changes of tasks are left out. They can only end a need or move a replica, which the next complete pass notices.
fn affected_services(view: &View, touched: &Touched) -> BTreeSet<ServiceId> {
    if let Touched::Only { services, cluster: false, .. } = touched {
        return services
            .iter()
            .filter(|(_, extent)| **extent == ServiceExtent::Whole)
            .map(|(id, _)| *id)
            .collect();
    }
    let users = view
        .kept_images()
        .flat_map(|image| image.expanded_from.iter().map(|template| template.service).chain([image.service]));
    view.services().map(|service| service.id).chain(users).collect()
}

/// Creates the objects that a service lacks, and hands over or deletes those that it no longer needs. Returns all of them.
fn reconcile_service(draft: &mut Draft, service: ServiceId) -> Vec<KeptImageId> {
    let view = draft.view().clone();
    let copied = copied_images(&view, service);
    let missing = copied.iter().filter(|(id, _)| view.kept_image_by_id(**id).is_none());
    for mut image in missing.filter_map(|(_, name)| KeptImage::new(name, service)) {
        inherit_digest(&view, &mut image);
        draft.put(KeptImage { requested_at: Version(view.index()), ..image });
    }
    for image in view.images_kept_for(service).filter(|image| !copied.contains_key(&image.id)) {
        match view
            .services_with_image(image.id)
            .find(|other| copied_images(&view, *other).contains_key(&image.id))
        {
            Some(service) => draft.put(KeptImage { service, ..KeptImage::clone(image) }),
            None => draft.delete(image.id),
        }
    }
    copied.into_keys().chain(view.images_kept_for(service).map(|image| image.id)).collect()
}

/// Lets a tag mean the image of a registry that its service was pinned to, until that registry answers.
fn inherit_digest(view: &View, image: &mut KeptImage) {
    let Some(service) = view.service(image.service).filter(|_| view.image_tag(&image.name).is_none()) else {
        return;
    };
    let pinned = service.images().filter_map(|name| view.kept_image(name)).find_map(|kept| {
        let (tag, digest) = kept.name.split_once('@')?;
        let resolved = ResolvedImage { image: digest.parse().ok()?, based_on: Version(0) };
        (tag == image.name && kept.is_in_registry).then_some((kept, resolved))
    });
    let Some((pinned, resolved)) = pinned else { return };
    let nodes = view.nodes_of_service(service.id).map(|(node, _)| node).chain(pinned.holders());
    for description in nodes.filter_map(|node| view.node(node)?.description.as_ref()) {
        let architecture = model::Platform::canonical_architecture(&description.platform.architecture);
        image.resolved.insert(architecture, resolved);
    }
    image.last_holders.clone_from(&pinned.last_holders);
}

/// Lets keepers report again when an update replaces tasks that may have another image: a tag may have moved, and a
/// holder may have failed too recently to count as silent.
fn confirm_copies(draft: &mut Draft, service: ServiceId, env: &Env<'_>) {
    let view = draft.view().clone();
    let Some(service) = view.service(service).filter(|service| !service.spec.mode.is_job()) else { return };
    let is_started = draft.has_changed_version(service);
    for (_, stored) in view.kept_images_of(service.template_id(), &service.spec.task) {
        if let Some(written_at) = requested_at(&view, service, stored.id)
            && (is_started || written_at > stored.requested_at)
            && view.tasks_of_service(service.id).any(|task| {
                task.is_live()
                    && task.spec_version != service.spec_version
                    && !view.is_pinned_to(task, stored)
            })
        {
            let requested_at = written_at.max(Version(view.index().max(stored.requested_at.0 + 1)));
            let mut image = KeptImage { service: service.id, requested_at, ..KeptImage::clone(stored) };
            image.keepers.retain(|_, state| !state.is_failed());
            for (node, state) in &mut image.keepers {
                // An update must not wait for a node that does not answer.
                if view.is_node_up(*node) && (env.silent_since)(*node).is_none() {
                    *state = KeeperState::Wanted;
                }
            }
            draft.put(image);
        }
    }
}

/// Returns the log index at which a service has last asked for an image of its running or requested spec.
fn requested_at(view: &View, service: &Service, id: KeptImageId) -> Option<Version> {
    let written_at = view.template_with_image(service.id, id)?.meta.version.max(service.spec_based_on);
    let mut names = service.active_specs().flat_map(|spec| spec.task.images());
    let is_expanded =
        view.kept_image_by_id(id).is_some_and(|image| image.expanded_from.contains(&service.template_id()));
    (is_expanded || names.any(|name| KeptImageId::of_image(name) == Some(id))).then_some(written_at)
}

fn copied_images(view: &View, service: ServiceId) -> BTreeMap<KeptImageId, &str> {
    let copied = view.needed_images(service).into_iter().filter(|(_, need)| *need > ImageNeed::History);
    copied.filter_map(|(name, _)| Some((KeptImageId::of_image(name)?, name))).collect()
}

fn is_settled(view: &View, image: &KeptImage) -> bool {
    image.keepers.len() == KeptImage::COPIES
        && image.keepers.iter().all(|(node, state)| *state == KeeperState::Held && is_reliable(view, *node))
}

/// Returns `true` if a keeper on this node needs no successor.
fn is_reliable(view: &View, id: NodeId) -> bool {
    view.node(id).is_some_and(|node| {
        node.status.state != NodeState::Down
            && node.spec.availability != Availability::Drain
            && !node.has_disk_pressure()
    })
}

/// Forgets failures once a service has asked for the image again, perhaps with other credentials or constraints.
fn renew_request(view: &View, image: &mut KeptImage) {
    if !image.keepers.values().any(KeeperState::is_failed) {
        return;
    }
    let id = image.id;
    let requests = view
        .services_with_image(id)
        .filter_map(|service| Some((requested_at(view, view.service(service)?, id)?, service)));
    if let Some((written_at, service)) = requests.max()
        && (written_at > image.requested_at || service != image.service)
    {
        image.service = service;
        image.requested_at = written_at.max(Version(image.requested_at.0 + 1));
        image.keepers.retain(|_, state| !state.is_failed());
    }
}

/// A node with a copy is released only when enough others hold the image, or when it has left the cluster.
fn release_keepers(view: &View, image: &mut KeptImage) {
    let reliable: Vec<NodeId> =
        image.holders().filter(|node| is_reliable(view, *node)).take(KeptImage::COPIES).collect();
    if reliable.len() == KeptImage::COPIES {
        image.keepers.retain(|node, _| reliable.contains(node));
        image.last_holders = reliable.iter().filter_map(|node| Some(view.node(*node)?.name())).collect();
    }
    let is_pinned = image.is_pinned();
    image.keepers.retain(|id, state| {
        let has_copy = |node: &Arc<Node>| match state {
            KeeperState::Held => true,
            // It has not confirmed its copy.
            KeeperState::Wanted => is_pinned && image.last_holders.contains(&node.name()),
            KeeperState::Failed { .. } => false,
        };
        view.is_node_up(*id) || view.node(*id).is_some_and(has_copy)
    });
}

/// Records the nodes that have tagged an image and were lost before any keeper held it.
fn record_lost_builders(view: &View, image: &mut KeptImage) {
    if image.is_pinned() && image.last_holders.is_empty() {
        let lost = nodes_with_tag(view, &image.name).into_iter().filter(|node| !view.is_node_up(*node));
        image.last_holders = lost.filter_map(|node| Some(view.node(node)?.name())).collect();
    }
}

/// Adds keepers from the members of a group.
fn add_keepers(view: &View, image: &mut KeptImage, env: &Env<'_>, is_member: &dyn Fn(&Node) -> bool) {
    let tagged: Vec<&Arc<Node>> = nodes_with_tag(view, &image.name)
        .into_iter()
        .filter_map(|id| view.node(id))
        .filter(|node| is_member(node))
        .filter(|node| node.status.state == NodeState::Ready && (env.silent_since)(node.id).is_none())
        .collect();
    let (id, service) = (image.id, image.service);
    let is_held = image.holders().any(|node| view.is_node_up(node));
    if !is_held {
        // It may have the only copy, so it is a keeper even if it is drained.
        if let Some(node) = tagged.first() {
            image.keepers.entry(node.id).or_insert(KeeperState::Wanted);
        }
        add_keepers_with_credentials(view, image, env, is_member);
    }
    // A keeper without credentials waits for a copy on another node.
    let has_failed = |node: NodeId, state: &KeeperState| {
        state.is_failed()
            && (is_held || view.node(node).is_some_and(|node| view.may_run_image(node, service, id)))
    };
    if image.keepers.iter().filter(|(node, state)| has_failed(**node, state)).count() >= FAILED_KEEPERS_MAX {
        return;
    }
    let platforms = platforms(view, service, id);
    // An image that cannot be copied is of no use on a node that does not run the service.
    let can_be_copied = image.can_be_copied();
    let other_nodes = || view.nodes_from(NodeId::from_bits(id.bits())).filter(move |_| can_be_copied);
    let mut candidates = tagged
        .into_iter()
        .chain(preferred_nodes(view, service, id).filter(|node| (env.silent_since)(node.id).is_none()))
        .chain(other_nodes())
        .filter(|node| is_active(node) && can_keep(node, platforms) && is_member(node));
    while image
        .keepers
        .iter()
        .filter(|(node, state)| !has_failed(**node, state) && is_reliable(view, **node))
        .count()
        < KeptImage::COPIES
        && let Some(node) = candidates.next()
    {
        image.keepers.entry(node.id).or_insert(KeeperState::Wanted);
    }
    // A drained or paused node is the last resort for the second copy.
    let usable =
        image.keepers.iter().filter(|(node, state)| !has_failed(**node, state) && view.is_node_up(**node));
    if usable.count() == 1
        && let Some(node) = other_nodes().find(|node| {
            can_keep(node, platforms)
                && is_member(node)
                && !image.keepers.contains_key(&node.id)
                && (env.silent_since)(node.id).is_none()
        })
    {
        image.keepers.insert(node.id, KeeperState::Wanted);
    }
    // Updates wait for a keeper, also if all nodes are short of disk space.
    if !image.keepers.keys().any(|node| view.is_node_up(*node)) {
        let mut running = view.nodes_of_service(service).filter_map(|(node, _)| view.node(node));
        let node = running.find(|node| {
            node.status.state == NodeState::Ready
                && is_active(node)
                && node.has_disk_pressure()
                && is_member(node)
        });
        image.keepers.extend(node.map(|node| (node.id, KeeperState::Wanted)));
    }
}

/// Ensures that a keeper gets the credentials of the image's service, and after a failure those of each other service.
fn add_keepers_with_credentials(
    view: &View,
    image: &mut KeptImage,
    env: &Env<'_>,
    is_member: &dyn Fn(&Node) -> bool,
) {
    let id = image.id;
    let mut services = vec![image.service];
    if image.keepers.values().any(KeeperState::is_failed) {
        services.extend(view.services_with_image(id));
    }
    for service in services {
        if !image
            .keepers
            .keys()
            .filter_map(|node| view.node(*node))
            .any(|node| view.may_run_image(node, service, id))
            && let Some(node) = preferred_nodes(view, service, id)
                .find(|node| is_member(node) && (env.silent_since)(node.id).is_none())
        {
            image.keepers.insert(node.id, KeeperState::Wanted);
        }
    }
}

/// Returns the nodes that may run a service, first those that do. For the others, each image begins at another node.
fn preferred_nodes(view: &View, service: ServiceId, id: KeptImageId) -> impl Iterator<Item = &Arc<Node>> {
    let platforms = platforms(view, service, id);
    let running = view.nodes_of_service(service).filter_map(move |(node, _)| view.node(node));
    let nodes = running.chain(view.nodes_from(NodeId::from_bits(id.bits())));
    nodes.filter(move |node| {
        is_active(node) && can_keep(node, platforms) && view.may_run_image(node, service, id)
    })
}

fn platforms(view: &View, service: ServiceId, id: KeptImageId) -> &[model::Platform] {
    let placement = view.template_with_image(service, id).and_then(|it| it.task.placement.as_ref());
    placement.map(|placement| placement.platforms.as_slice()).unwrap_or_default()
}

/// Returns the nodes on which a command has given the image its tag.
fn nodes_with_tag(view: &View, name: &str) -> Vec<NodeId> {
    let (tag, digest) = name.split_once('@').unwrap_or((name, ""));
    let targets = view.image_tag(tag).into_iter().flat_map(|tag| &tag.targets);
    let matching = targets.filter(|target| digest.is_empty() || target.image.to_string() == digest);
    matching.flat_map(|target| target.nodes.iter().copied()).collect()
}

fn is_active(node: &Node) -> bool {
    node.spec.availability == Availability::Active
}

fn can_keep(node: &Node, platforms: &[model::Platform]) -> bool {
    let has_platform = node.description.as_ref().is_some_and(|description| {
        platforms.is_empty() || platforms.iter().any(|platform| platform.runs_on(&description.platform))
    });
    has_platform && node.status.state == NodeState::Ready && !node.has_disk_pressure()
}

#[cfg(test)]
mod tests;
