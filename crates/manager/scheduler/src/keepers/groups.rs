//! Keepers for each [`NodeGroup`] in which a service may run.

use std::collections::BTreeMap;

use model::{KeeperState, KeptImage, Node, NodeId, NodeState, ServiceId};
use store::{Env, NodeGroup, View};

use super::{add_keepers, is_reliable};

/// Returns `true` if the nodes differ in their architectures.
pub(super) fn is_mixed(view: &View) -> bool {
    let mut names = view.nodes().filter_map(|node| Some(&node.description.as_ref()?.platform.architecture));
    let first = names.next();
    names.any(|name| Some(name) != first)
}

/// Releases and adds the keepers of each group. A copy outside of these stays, since its nodes may become eligible again.
pub(super) fn reconcile(view: &View, image: &mut KeptImage, env: &Env<'_>) {
    let empty = image.without_keepers();
    let has_copies = image.holders().filter(|node| is_reliable(view, *node)).count() >= KeptImage::COPIES;
    let mut keepers: BTreeMap<NodeGroup, BTreeMap<NodeId, KeeperState>> = BTreeMap::new();
    for (id, state) in std::mem::take(&mut image.keepers) {
        let Some(node) = view.node(id) else { continue };
        keepers.entry(NodeGroup::of(&empty, node)).or_default().insert(id, state);
    }
    for (group, service) in needed_groups(view, &empty) {
        let mut part =
            KeptImage { service, keepers: keepers.remove(&group).unwrap_or_default(), ..empty.clone() };
        super::release_keepers(view, &mut part);
        match &group {
            NodeGroup::Node(id) => {
                if view.node(*id).is_some_and(|node| node.status.state == NodeState::Ready) {
                    part.keepers.entry(*id).or_insert(KeeperState::Wanted);
                }
            }
            NodeGroup::All | NodeGroup::Architecture(_) => {
                add_keepers(view, &mut part, env, &|node: &Node| NodeGroup::of(&empty, node) == group);
            }
        }
        image.keepers.extend(part.keepers);
    }
    let others = keepers.into_values().flatten();
    image.keepers.extend(
        others.filter(|(id, state)| *state == KeeperState::Held || (!has_copies && view.is_node_up(*id))),
    );
}

/// Returns the groups that need an image, each with a service that may run there.
fn needed_groups(view: &View, image: &KeptImage) -> BTreeMap<NodeGroup, ServiceId> {
    let mut groups = BTreeMap::new();
    let others = view.services_with_image(image.id).filter(|service| *service != image.service);
    for service in others.chain([image.service]) {
        let Some(template) = view.template_with_image(service, image.id) else { continue };
        groups.extend(view.groups_for_spec(&template.task, image).into_iter().map(|group| (group, service)));
    }
    groups
}
