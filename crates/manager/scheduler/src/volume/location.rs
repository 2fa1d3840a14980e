//! The nodes on which a replica finds the data of a volume.

use std::collections::BTreeSet;

use model::{BoundCopy, Node, NodeId, NodeState, Service, TaskTemplate, VolumeBinding, VolumeContent};
use store::View;

use super::adoption::last_started;
use super::{Bindings, Replica, binding_names, bound_volume_names, connected, is_single_replica};
use crate::request::parse_constraints;

/// A volume that restricts the nodes of a task.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct VolumeRequirement {
    pub(crate) name: String,
    pub(crate) location: Location,
}

/// The place of a replica's data.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Location {
    /// Nowhere yet: the node of the task creates the volume.
    New,
    /// Nowhere yet, but services need it together with another volume, which is on this node.
    Beside { volume: String, node: NodeId },
    /// The copy on one of these nodes.
    Copies(BTreeSet<NodeId>),
    /// Any node but these, whose copies are for other replicas. The replica has no data yet.
    Apart(BTreeSet<NodeId>),
    /// Another file system, which these nodes mount under this name. It is not bound.
    Mounted(BTreeSet<NodeId>),
    /// A host directory that has files on these nodes. It is not bound.
    Files(BTreeSet<NodeId>),
    /// The bound copy has vanished from this node, or the node has been removed.
    Lost(NodeId),
    /// One of these nodes, of which a user has to choose.
    Ambiguous(BTreeSet<NodeId>),
}

impl Location {
    /// Returns `true` if the task may run on the node.
    pub(crate) fn allows(&self, node: NodeId) -> bool {
        match self {
            Self::New => true,
            Self::Beside { volume: _, node: required } => *required == node,
            Self::Apart(taken) => !taken.contains(&node),
            Self::Copies(nodes) | Self::Mounted(nodes) | Self::Files(nodes) => nodes.contains(&node),
            Self::Lost(_) | Self::Ambiguous(_) => false,
        }
    }
}

/// Returns the volumes that determine the node of a slot's next task. The labels of the service count as they are now.
pub(crate) fn requirements(
    bindings: &Bindings<'_>,
    spec: &TaskTemplate,
    slot: u32,
) -> Vec<VolumeRequirement> {
    let view = bindings.view();
    let Some(service) =
        view.service(spec.source_service()).filter(|service| view.binds_replicas(&service.spec))
    else {
        return Vec::new();
    };
    let of_next_slot = bound_volume_names(spec, slot.wrapping_add(1));
    let requirement = |name: String| {
        let is_sole_user = is_single_replica(service) || !of_next_slot.contains(&name);
        let query = Query { view, service, spec, slot, name: &name, is_sole_user };
        let location = match bindings.get(&name) {
            Some(binding) => query.locate_bound(binding),
            None => query.locate_unbound(),
        };
        VolumeRequirement { name, location }
    };
    let mut volumes: Vec<VolumeRequirement> =
        binding_names(view, &service.spec, spec, slot).into_iter().map(requirement).collect();
    if volumes.iter().all(|volume| volume.location == Location::New)
        && let Some(first) = volumes.first_mut()
        && let Some(location) = connected::locate(bindings, &service.spec, spec)
    {
        first.location = location;
    }
    volumes
}

/// The search for the data of one replica in one volume.
struct Query<'a> {
    view: &'a View,
    service: &'a Service,
    spec: &'a TaskTemplate,
    slot: u32,
    name: &'a str,
    /// Set unless other replicas of the service have the same name, and may have other copies.
    is_sole_user: bool,
}

impl Query<'_> {
    fn locate_bound(&self, binding: &VolumeBinding) -> Location {
        let replica = Replica::of(self.service, self.slot);
        let (service, slot) = (replica.name(), replica.slot);
        let of_service = || binding.copies.iter().filter(|(_, copy)| copy.replicas.contains_key(service));
        let is_lost = |node: &NodeId| self.is_lost(binding, *node);
        let is_displaced = binding.displaced.get(service).is_some_and(|slots| slots.contains(&slot));
        let own = binding.node_of(service, slot);
        let own = own.or_else(|| self.inherited_node(binding).filter(|_| !is_displaced));
        let nodes: BTreeSet<NodeId> = match own {
            Some(own) => [own].into(),
            None if is_displaced => return Location::Apart(binding.copies.keys().copied().collect()),
            None if of_service().next().is_none() => match self.locate_foreign_directory(binding) {
                Some(location) => return location,
                None => self.copies_to_join(binding),
            },
            None if self.is_sole_user => of_service().map(|(node, _)| *node).collect(),
            None => return self.locate_beside_siblings(binding, replica),
        };
        // Any copy of a service with several running replicas will do. Without them, the copies are separate data.
        let is_in_use = |node: &NodeId| binding.copies.get(node).is_some_and(|copy| self.is_in_use(copy));
        let is_spread = !self.is_sole_user || binding.is_spread() && nodes.iter().all(is_in_use);
        let (lost, present): (BTreeSet<NodeId>, BTreeSet<NodeId>) = nodes.into_iter().partition(is_lost);
        match lost.first() {
            // Unless all copies are equivalent, the lost one may have been the right one.
            Some(node) if present.is_empty() || !is_spread => Location::Lost(*node),
            Some(_) | None if is_spread => Location::Copies(present),
            Some(_) | None => self.choose(present),
        }
    }

    /// Locates a host directory to which only other services are bound. The replica joins one of them if its constraints
    /// allow that, and otherwise uses the directory of its own node.
    fn locate_foreign_directory(&self, binding: &VolumeBinding) -> Option<Location> {
        let is_taken = |(node, copy): (&NodeId, &BoundCopy)| {
            !copy.replicas.is_empty() && self.view.node(*node).is_some()
        };
        if !model::is_host_directory(self.name) || !binding.copies.iter().all(is_taken) {
            return None;
        }
        let eligible = self.eligible(&self.copies_to_join(binding));
        if eligible.is_empty() {
            return Some(Location::New);
        }
        binding.copies.values().any(|copy| self.is_in_use(copy)).then_some(Location::Copies(eligible))
    }

    /// Returns the nodes for a replica without a copy, whose service has copies for other replicas.
    fn locate_beside_siblings(&self, binding: &VolumeBinding, replica: Replica<'_>) -> Location {
        let (view, service) = (self.view, replica.name());
        let bound = || binding.copies.keys().copied();
        let of_service = || binding.copies.iter().filter(|(_, copy)| copy.replicas.contains_key(service));
        let with_fewer_than = |count: usize| -> BTreeSet<NodeId> {
            let copies =
                of_service().filter(|(_, copy)| replica.active_slots(view, copy).nth(count - 1).is_none());
            copies.map(|(node, _)| *node).filter(|node| !self.is_lost(binding, *node)).collect()
        };
        let vacant = with_fewer_than(1);
        if !vacant.is_empty() {
            return Location::Copies(vacant);
        }
        // A bound replica keeps its place under the limit while it restarts.
        let limit = self.spec.task.placement.as_ref().map_or(0, |placement| placement.max_replicas);
        let with_room = match usize::try_from(limit) {
            Ok(limit @ 1..) => with_fewer_than(limit),
            Ok(0) | Err(_) => {
                of_service().map(|(node, _)| *node).filter(|node| !self.is_lost(binding, *node)).collect()
            }
        };
        let (first, second) = (of_service().next(), of_service().nth(1));
        match first.map(|(node, _)| *node).filter(|_| second.is_none() && limit != 1) {
            Some(only) if self.is_lost(binding, only) => Location::Lost(only),
            Some(_) if !with_room.is_empty() => Location::Copies(with_room),
            Some(_) | None => Location::Apart(bound().filter(|node| !with_room.contains(node)).collect()),
        }
    }

    /// Returns the copies for a service that is new to a volume. Those of former replicas are stale beside one in use.
    fn copies_to_join(&self, binding: &VolumeBinding) -> BTreeSet<NodeId> {
        let has_users = binding.copies.values().any(|copy| self.is_in_use(copy));
        let copies = binding.copies.iter().filter(|(_, copy)| !has_users || self.is_in_use(copy));
        copies.map(|(node, _)| *node).collect()
    }

    fn is_in_use(&self, copy: &BoundCopy) -> bool {
        let mut services = copy.replicas.keys().filter_map(|name| self.view.service_by_name(name));
        services.any(|service| Replica::of(service, 0).active_slots(self.view, copy).next().is_some())
    }

    /// Returns the node on which this slot had its copy in a removed service, as before a service was renamed.
    fn inherited_node(&self, binding: &VolumeBinding) -> Option<NodeId> {
        let had_slot = |(service, slots): (&String, &BTreeSet<u32>)| {
            slots.contains(&self.slot) && self.view.service_by_name(service).is_none()
        };
        let mut copies = binding.copies.iter().filter(|(_, copy)| copy.replicas.iter().any(had_slot));
        let (node, _) = copies.next().filter(|_| !self.is_sole_user)?;
        copies.next().is_none().then_some(*node)
    }

    fn is_lost(&self, binding: &VolumeBinding, node: NodeId) -> bool {
        let Some(copy) = binding.copies.get(&node) else { return false };
        self.view.node(node).is_none_or(|node| copy.is_lost(self.name, node))
    }

    fn locate_unbound(&self) -> Location {
        let owners: Vec<&Node> =
            self.view.nodes().map(|node| &**node).filter(|node| node.volume(self.name).is_some()).collect();
        let has_rejoined = |node: &Node| {
            node.status.state == NodeState::Down && owners.iter().any(|other| node.has_rejoined_as(other))
        };
        let current = || owners.iter().copied().filter(|node| !has_rejoined(node));
        let local: BTreeSet<NodeId> =
            current().filter(|node| node.has_volume(self.name)).map(|node| node.id).collect();
        let mounted: BTreeSet<NodeId> =
            current().map(|node| node.id).filter(|id| !local.contains(id)).collect();
        let rivals = self.eligible(&self.with_files(&local));
        if mounted.is_empty() {
            if local.is_empty() { self.locate_new() } else { self.choose(local) }
        } else if rivals.is_empty() {
            Location::Mounted(mounted)
        } else if self.eligible(&mounted).is_empty() {
            self.choose(local)
        } else {
            Location::Ambiguous(&mounted | &rivals)
        }
    }

    /// Locates a volume that no node has. A slot volume takes over the anonymous volumes of the slot's last task.
    fn locate_new(&self) -> Location {
        if self.name != model::slot_volume_name(&self.service.spec.name, self.slot) {
            return Location::New;
        }
        last_started(self.view.tasks_of_slot(self.service.id, self.slot))
            .filter(|task| task.volumes.iter().all(|volume| volume.name != self.name))
            .and_then(|task| self.view.node(task.node?))
            .map_or(Location::New, |node| Location::Copies([node.id].into()))
    }

    /// Chooses among copies. An empty one is not the data if another one has files.
    fn choose(&self, nodes: BTreeSet<NodeId>) -> Location {
        let with_files = self.with_files(&nodes);
        if with_files.is_empty() {
            return Location::Copies(nodes);
        }
        let eligible = self.eligible(&with_files);
        match self.is_sole_user && eligible.len() > 1 {
            true => Location::Ambiguous(eligible),
            false => Location::Copies(with_files),
        }
    }

    fn with_files(&self, nodes: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        self.select(nodes, |node| {
            node.volume(self.name).is_none_or(|volume| volume.content != VolumeContent::Empty)
        })
    }

    /// Returns the nodes that match the constraints, by which users have said where their data is.
    fn eligible(&self, nodes: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let constraints = parse_constraints(self.spec);
        self.select(nodes, |node| constraints.iter().all(|constraint| constraint.matches(node)))
    }

    fn select(&self, nodes: &BTreeSet<NodeId>, matches: impl Fn(&Node) -> bool) -> BTreeSet<NodeId> {
        nodes.iter().copied().filter(|id| self.view.node(*id).is_some_and(|node| matches(node))).collect()
    }
}
