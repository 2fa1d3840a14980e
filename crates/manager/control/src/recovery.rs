//! The replacement of lost nodes by `backup restore`: which nodes get their labels and their volumes.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    Availability, BoundCopy, CopyState, KeptImage, Mode, Node, NodeId, NodeState, Replicas, RestartCondition,
    Service, VolumeBinding,
};
use safety::volume_release;
use store::{Change, View};

use crate::cutover::group::Group;
use crate::{Control, Error};

/// A bound copy, with its place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedCopy {
    pub name: String,
    pub node: NodeId,
    pub bound: BoundCopy,
}

impl PlacedCopy {
    /// Returns the bound copies of all volumes and host directories.
    pub fn all(view: &View) -> Vec<Self> {
        let mut copies = Vec::new();
        for binding in view.volume_bindings() {
            for (node, bound) in &binding.copies {
                copies.push(Self { name: binding.name.clone(), node: *node, bound: bound.clone() });
            }
        }
        copies
    }

    /// Returns `true` if it is still bound, and its node is down or no longer has it.
    pub fn is_unavailable(&self, view: &View) -> bool {
        let bound = view.volume_binding(&self.name).and_then(|binding| binding.copies.get(&self.node));
        let lacks_copy =
            |node: &Arc<Node>| node.status.state == NodeState::Down || self.bound.is_lost(&self.name, node);
        bound.is_some_and(|bound| bound.state == self.bound.state)
            && view.node(self.node).is_none_or(lacks_copy)
    }

    /// Returns the existing services that use it.
    pub fn services<'a>(&self, view: &'a View) -> Vec<&'a Arc<Service>> {
        if model::is_host_directory(&self.name) && !view.is_directory_in_use(&self.name, &self.bound) {
            return Vec::new();
        }
        // A binding also names the services that have stopped mounting it.
        let mut group = Group::default();
        group.add_users(view, &self.name, &self.bound.replicas);
        let names: BTreeSet<String> = group.replicas.into_iter().map(|(name, _)| name).collect();
        names.iter().filter_map(|name| view.service_by_name(name)).collect()
    }

    /// Returns `true` if one of these replicas uses it.
    pub fn is_used_by(&self, replicas: &Replicas) -> bool {
        let mut own = self.bound.replicas.iter();
        own.any(|(service, slots)| replicas.get(service).is_some_and(|others| !others.is_disjoint(slots)))
    }
}

/// Describes each service whose constraints no node meets, with the command that continues.
pub fn unmet_constraints(view: &View) -> Vec<String> {
    let describe = |service: &Arc<Service>| {
        let needs_node =
            !matches!(service.spec.mode, Mode::Global | Mode::GlobalJob | Mode::Replicated { replicas: 0 });
        let (name, constraints) = (&service.spec.name, &service.spec.task.placement.as_ref()?.constraints);
        let is_unmet = |text: &&String| !usable_nodes(view).any(|node| meets(node, text));
        let constraint = constraints.iter().find(is_unmet).or(constraints.first())?;
        (needs_node && !usable_nodes(view).any(|node| accepts(service, node))).then(|| {
            format!(
                "no node meets the constraints of service {name}: add such a node, or choose the node of its data \
                 with `drover service update --detach --constraint-rm '{constraint}' --constraint-add \
                 node.hostname==NODE {name}`"
            )
        })
    };
    view.services().filter_map(describe).collect()
}

/// Describes each volume that services still wait for.
pub fn unrestored_volumes(view: &View) -> Vec<String> {
    let mut copies = PlacedCopy::all(view);
    copies.retain(|it| {
        let is_restorable =
            !model::is_host_directory(&it.name) || view.newest_backup(&it.name, it.node).is_some();
        is_restorable && it.is_unavailable(view) && !it.services(view).is_empty()
    });
    let names: BTreeSet<String> = copies.into_iter().map(|copy| copy.name).collect();
    names
        .iter()
        .map(|name| format!("volume {name} is not restored: run `drover backup restore --all`"))
        .collect()
}

/// Describes each service whose restart policy has replaced none of its lost replicas.
pub fn unreplaced_services(view: &View) -> Vec<String> {
    let is_unreplaced = |service: &&Arc<Service>| {
        let tasks = || view.tasks_of_service(service.id);
        service.spec.replicas().is_some_and(|count| count > 0)
            && service.spec.task.restart.as_ref().is_some_and(|it| it.condition == RestartCondition::None)
            && tasks().all(|task| !task.is_live())
            && tasks().any(|task| !task.has_ended_by_itself())
    };
    let names = view.services().filter(is_unreplaced).map(|service| &service.spec.name);
    names.map(|name| format!("service {name} has the restart condition none: `drover service update --force {name}` starts it")).collect()
}

impl Control {
    /// Moves the labels of lost nodes to new ones, and binds the copies that hosts have brought along. Returns what it
    /// did.
    pub async fn replace_lost_nodes(&self) -> Result<Vec<String>, Error> {
        let mut notes = Vec::new();
        let decide = |view: &View| {
            notes.clear();
            Ok::<_, Error>([move_labels(view, &mut notes), bind_surviving_copies(view, &mut notes)].concat())
        };
        self.proposer.update(decide).await?;
        Ok(notes)
    }

    /// Removes the lost nodes that have neither labels nor data left.
    pub(crate) async fn remove_replaced_nodes(&self) -> Result<(), Error> {
        let ids: Vec<NodeId> = lost_nodes(&self.view()).iter().map(|node| node.id).collect();
        for id in ids {
            let decide = |view: &View| {
                let replaced = view.node(id).filter(|node| is_replaced(view, node));
                let changes = replaced.map(|node| crate::node::removal(view, node, (self.clock)()));
                Ok::<_, Error>(changes.unwrap_or_default())
            };
            self.proposer.update(decide).await?;
        }
        Ok(())
    }

    /// Ends the backoff of all keepers, after images were restored.
    pub async fn retry_all_keepers(&self) -> Result<(), Error> {
        let decide = |view: &View| {
            let changes = view.kept_images().filter_map(|stored| {
                let mut image = KeptImage::clone(stored);
                image.retry_failed();
                (image != **stored).then(|| Change::Put(image.into()))
            });
            Ok::<_, Error>(changes.collect())
        };
        self.proposer.update(decide).await.map(drop)
    }
}

/// Returns the nodes of a state that was restored from a target, which cannot return.
fn lost_nodes(view: &View) -> Vec<&Arc<Node>> {
    let is_revoked = |id| view.cluster().is_some_and(|cluster| cluster.removed_nodes.contains_key(&id));
    view.nodes().filter(|node| node.status.address.is_none() && is_revoked(node.id)).collect()
}

fn is_replaced(view: &View, node: &Node) -> bool {
    // A cutover that fails binds the replicas to their former node again.
    view.volume_bindings().all(|binding| binding.cutover.is_none())
        && transferable_labels(node).is_empty()
        && volume_release::describe(view, node).is_empty()
}

/// Returns the labels that a successor gets. The public addresses were those of the lost host.
fn transferable_labels(node: &Node) -> model::Labels {
    let mut labels = node.spec.labels.clone();
    labels.remove(label::PUBLIC_ADDRESSES.name);
    labels
}

fn usable_nodes(view: &View) -> impl Iterator<Item = &Arc<Node>> {
    view.nodes().filter(|node| {
        node.status.state == NodeState::Ready && node.spec.availability == Availability::Active
    })
}

fn accepts(service: &Service, node: &Node) -> bool {
    service
        .spec
        .task
        .placement
        .iter()
        .flat_map(|placement| &placement.constraints)
        .all(|text| meets(node, text))
}

fn meets(node: &Node, constraint: &str) -> bool {
    constraint.parse::<model::Constraint>().is_ok_and(|constraint| constraint.matches(node))
}

/// Gives the labels of each lost node to one whose own labels do not contradict them. It prefers the same name, then
/// the node that further services accept with these labels, then one that replaces no other.
fn move_labels(view: &View, notes: &mut Vec<String>) -> Vec<Change> {
    let editable = |node: &Arc<Node>| Node { spec_based_on: node.meta.version, ..Node::clone(node) };
    let mut nodes: Vec<Node> = usable_nodes(view).map(editable).collect();
    let mut lost = lost_nodes(view);
    let former_names: BTreeSet<String> = lost.iter().map(|node| node.name()).collect();
    lost.retain(|former| !transferable_labels(former).is_empty());
    lost.sort_by_key(|former| nodes.iter().all(|node| node.name() != former.name()));
    let mut changes = Vec::new();
    for mut former in lost.into_iter().map(editable) {
        let (name, labels) = (former.name(), transferable_labels(&former));
        former.spec.labels.clear();
        let candidates = nodes.iter_mut().filter(|node| {
            labels.iter().all(|(key, value)| node.spec.labels.get(key).is_none_or(|own| own == value))
        });
        let successor = candidates.min_by_key(|node| {
            let mut labelled = Node::clone(node);
            labelled.spec.labels.extend(labels.clone());
            let gains = view.services().any(|service| accepts(service, &labelled) && !accepts(service, node));
            (node.name() != name, !gains, former_names.contains(&node.name()), node.spec.labels.len())
        });
        let Some(successor) = successor else {
            notes.push(format!("no node can take the labels of the lost node {name}"));
            continue;
        };
        successor.spec.labels.extend(labels);
        notes.push(format!("node {} has the labels of the lost node {name}", successor.name()));
        changes.push(Change::Put(former.into()));
    }
    nodes.retain(|node| view.node(node.id).is_some_and(|stored| stored.spec != node.spec));
    changes.extend(nodes.into_iter().map(|node| Change::Put(node.into())));
    changes
}

/// Binds the copies of hosts that have survived and joined again, which are newer than any backup.
fn bind_surviving_copies(view: &View, notes: &mut Vec<String>) -> Vec<Change> {
    let (lost, mut changes) = (lost_nodes(view), Vec::new());
    for stored in view.volume_bindings() {
        let mut binding = VolumeBinding::clone(stored);
        for former in &lost {
            let Some(id) = stored.copies.get(&former.id).and_then(|copy| copy.state.id()) else { continue };
            let survivor = view.nodes().find(|node| {
                node.status.state != NodeState::Down
                    && node.volume(&stored.name).is_some_and(|volume| volume.id == Some(id))
            });
            if let Some(node) = survivor {
                binding.rebind(former.id, node.id, CopyState::Created(Some(id)));
                notes.push(format!(
                    "node {} still has volume {}, which is used as it is",
                    node.name(),
                    stored.name
                ));
            }
        }
        if binding != **stored {
            changes.push(Change::Put(binding.into()));
        }
    }
    changes
}

#[cfg(test)]
mod tests;
