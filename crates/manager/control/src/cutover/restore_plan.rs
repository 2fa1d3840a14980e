//! The decisions of a restore: the copies that it replaces, its destination, and its changes to the bindings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use model::{
    AttemptPhase, Availability, CopyState, Cutover, CutoverAttempt, CutoverPhase, FormerCopy, Node, NodeId,
    NodeState, ReplacedCopy, Replicas, RestoreKind, RestoredVolume, Timestamp, VolumeId, VolumeRestore,
    describe_binding, is_host_directory, replaced_id,
};
use safety::node_name;
use store::{Change, Coverage, UncoveredReason, View};

use super::group::Group;
use super::move_plan::{check_target, mount_options_error};
use super::record::{self, Records, is_gone};
use crate::volume_bind::refusal;
use crate::{Error, PlacedCopy, find};

/// Returns `true` if restoring a volume along with another one stops no further replicas.
pub fn accompanies(view: &View, volume: &RestoredVolume, other: &RestoredVolume) -> bool {
    let own = group(view, volume).replicas;
    own.is_empty() || !own.is_disjoint(&group(view, other).replicas)
}

/// Returns the services that the restore of a volume restarts.
pub fn restarted_services(view: &View, volume: &RestoredVolume) -> BTreeSet<String> {
    let (mut users, bound) = (Group::default(), bound_copy(view, volume));
    users.add_users(view, &volume.name, bound.as_ref().map_or(&volume.replicas, |copy| &copy.bound.replicas));
    users.replicas.into_iter().map(|(service, _)| service).collect()
}

/// Returns the replicas of the bound copy of a volume on a node, or else those of its only copy.
pub fn bound_replicas(view: &View, name: &str, node: Option<NodeId>) -> Result<Replicas, Error> {
    let subject = describe_binding(name);
    let binding =
        view.volume_binding(name).ok_or_else(|| refusal(format!("no replica is bound to {subject}")))?;
    let only = binding.copies.values().next().filter(|_| binding.copies.len() == 1);
    let copy = node.and_then(|node| binding.copies.get(&node)).or(only);
    let copy = copy
        .ok_or_else(|| refusal(format!("{subject} has several copies: name the node of one with --node")))?;
    Ok(copy.replicas.clone())
}

fn group(view: &View, volume: &RestoredVolume) -> Group {
    let mut group =
        former_node(view, volume).map(|node| Group::of(view, &volume.name, node)).unwrap_or_default();
    group.add_users(view, &volume.name, &volume.replicas);
    group
}

/// Returns the node of the bound copy that a restore replaces.
fn former_node(view: &View, volume: &RestoredVolume) -> Option<NodeId> {
    let binding = view.volume_binding(&volume.name)?;
    let own = volume
        .replicas
        .iter()
        .find_map(|(service, slots)| slots.iter().find_map(|slot| binding.node_of(service, *slot)));
    // The service may have been renamed. The copy of another replica is separate data.
    let only = binding.copies.first_key_value().filter(|(_, copy)| {
        binding.copies.len() == 1 && volume.replicas.keys().all(|it| !copy.replicas.contains_key(it))
    });
    own.or(only.map(|(node, _)| *node))
}

fn bound_copy(view: &View, volume: &RestoredVolume) -> Option<PlacedCopy> {
    let (name, node) = (volume.name.clone(), former_node(view, volume)?);
    Some(PlacedCopy { bound: view.volume_binding(&name)?.copies.get(&node)?.clone(), name, node })
}

fn former_copy(view: &View, volume: &RestoredVolume) -> Option<FormerCopy> {
    let PlacedCopy { node, bound, .. } = bound_copy(view, volume)?;
    Some(FormerCopy { node, id: bound.state.id()? })
}

/// Returns the node that gets the volumes. That is preferably the one that has them, then one with other data of their
/// replicas, then the one that had them.
pub fn restore_destination(view: &View, request: &VolumeRestore, now: Timestamp) -> Result<NodeId, Error> {
    check_replaceable(view, request)?;
    let refusals = refusals(view, request, now);
    let present =
        request.volumes.iter().filter_map(|it| former_node(view, it)).find(|it| !is_gone(view, *it));
    let requested = if request.node.is_empty() { present } else { Some(find::node(view, &request.node)?.id) };
    if let Some(node) = requested {
        return check(view, request, node, &refusals).map(|()| node);
    }
    let mut first_refusal = None;
    for node in ranked_nodes(view, request) {
        match check(view, request, node, &refusals) {
            Ok(()) => return Ok(node),
            Err(error) => first_refusal = first_refusal.or(Some(error)),
        }
    }
    let cause = first_refusal.map(|error| format!("{error}. Otherwise ")).unwrap_or_default();
    Err(refusal(format!("{cause}add a node with `drover swarm join-token worker`, and repeat this command")))
}

fn ranked_nodes(view: &View, request: &VolumeRestore) -> Vec<NodeId> {
    let (copies, mut nodes) = (PlacedCopy::all(view), Vec::from_iter(view.nodes()));
    let rank = |node: &Node| {
        let present = || copies.iter().filter(|copy| copy.node == node.id);
        let has_replica =
            present().any(|copy| request.volumes.iter().any(|it| copy.is_used_by(&it.replicas)));
        let is_inactive = node.spec.availability != Availability::Active;
        let tasks = view.tasks_on_node(node.id).filter(|task| task.is_live()).count();
        (is_inactive, !has_replica, node.name() != request.host, present().count(), tasks)
    };
    nodes.retain(|node| node.status.state == NodeState::Ready);
    nodes.sort_by_cached_key(|node| rank(node));
    nodes.iter().map(|node| node.id).collect()
}

/// Refuses to replace other copies than the kind of the restore allows.
fn check_replaceable(view: &View, request: &VolumeRestore) -> Result<(), Error> {
    let is_unavailable =
        |volume: &RestoredVolume| bound_copy(view, volume).is_some_and(|copy| copy.is_unavailable(view));
    // A standby replaces all of its volumes, also if only one is lost.
    let is_needless_takeover = request.is_takeover() && !request.volumes.iter().any(is_unavailable);
    for volume in &request.volumes {
        let name = &volume.name;
        let exists =
            || view.volume_binding(name).is_some() || view.nodes().any(|it| it.volume(name).is_some());
        if request.kind == RestoreKind::Create && exists() {
            return Err(refusal(format!("a volume {name} exists: choose another name")));
        }
        // The earlier operations of the command may have taken hours.
        if is_needless_takeover
            || (request.kind == RestoreKind::ReplaceUnavailable && !is_unavailable(volume))
        {
            return Err(refusal("its node has returned, or another command has restored it".to_owned()));
        }
    }
    Ok(())
}

fn refusals(view: &View, request: &VolumeRestore, now: Timestamp) -> BTreeMap<NodeId, String> {
    let replicas = request.volumes.iter().flat_map(|volume| group(view, volume).replicas).collect();
    Group { replicas, ..Group::default() }.refusals(view, now)
}

fn check(
    view: &View,
    request: &VolumeRestore,
    id: NodeId,
    refusals: &BTreeMap<NodeId, String>,
) -> Result<(), Error> {
    let node = view.node(id).filter(|node| node.status.state == NodeState::Ready);
    let node = node.ok_or_else(|| {
        refusal(format!("node {} is not ready: choose another one with --node", node_name(view, id)))
    })?;
    for volume in &request.volumes {
        let (name, former) = (&volume.name, former_node(view, volume));
        record::check_stoppable(view, name, former.unwrap_or(id))?;
        if former != Some(id) {
            check_target(view, name, id)?;
        }
        if node.volume(name).is_some_and(|volume| !volume.is_local()) {
            return Err(mount_options_error(name));
        }
        if let Some(service) = &volume.dump_service
            && view.service_by_name(service).and_then(|it| it.spec.replicas()).unwrap_or(0) == 0
        {
            return Err(refusal(format!(
                "the backup of volume {name} is a dump, which a task of service {service} loads: start that service first"
            )));
        }
    }
    if let Some((name, other)) =
        left_behind(view, request, id).into_iter().find(|(_, it)| !is_gone(view, *it))
    {
        let remedy = if request.is_adoption() {
            ": first bring it to the node with the data, with `drover volume move`"
        } else {
            ", which is not in the backup: restore there, and then use `drover volume move`"
        };
        return Err(refusal(format!(
            "the replicas also use {} on node {}{remedy}",
            describe_binding(&name),
            node_name(view, other)
        )));
    }
    // On their present node, the replicas are in their own way.
    let stays = request.volumes.iter().any(|volume| former_node(view, volume) == Some(id));
    refusals.get(&id).filter(|_| !stays).map_or(Ok(()), |reason| Err(refusal(reason.clone())))
}

/// Returns the bindings of the replicas that are neither in the backup nor on the destination, with their nodes.
fn left_behind(view: &View, request: &VolumeRestore, destination: NodeId) -> BTreeMap<String, NodeId> {
    let mut others = BTreeMap::new();
    for volume in &request.volumes {
        if let Some(node) = former_node(view, volume).filter(|node| *node != destination) {
            others.extend(Group::of(view, &volume.name, node).names.into_iter().map(|name| (name, node)));
        }
    }
    others.retain(|name, _| request.volumes.iter().all(|volume| volume.name != *name));
    others
}

/// Adds the volumes of lost nodes whose backup is disabled, which start empty. Returns notes on these, and on all
/// other data for which the replicas go on waiting.
pub(super) fn add_unsaved(view: &View, request: &mut VolumeRestore, destination: NodeId) -> Vec<String> {
    let (mut notes, uncovered, target) =
        (Vec::new(), Coverage::of(view).uncovered, node_name(view, destination));
    for (name, node) in left_behind(view, request, destination) {
        let is_disabled =
            uncovered.iter().any(|it| it.name == name && it.reason == UncoveredReason::Disabled);
        let subject = describe_binding(&name);
        let copy = view.volume_binding(&name).and_then(|binding| binding.copies.get(&node));
        if let Some(copy) = copy.filter(|_| is_disabled && request.kind != RestoreKind::Revert) {
            notes.push(format!("volume {name} starts empty, since its backup is disabled"));
            request.volumes.push(RestoredVolume {
                name,
                replicas: copy.replicas.clone(),
                ..Default::default()
            });
        } else if view.newest_backup(&name, node).is_some() {
            notes.push(format!("the replicas start once {subject} is restored on node {target} too"));
        } else {
            notes.push(format!(
                "the replicas still wait for {subject}, which is not in this backup: restore it on node {target} too, or \
                 give up its data with `drover volume bind {name} {target} --force`"
            ));
        }
    }
    notes
}

/// Returns the new copies that nodes create and rename. A host directory comes with the one that contains it.
pub(super) fn new_copies<'a>(
    request: &'a VolumeRestore,
    attempt: &CutoverAttempt,
) -> Vec<(&'a RestoredVolume, VolumeId)> {
    let is_nested = |name: &str| {
        let contains =
            |other: &RestoredVolume| other.name != name && Path::new(name).starts_with(&other.name);
        is_host_directory(name) && request.volumes.iter().any(contains)
    };
    let outermost = request.volumes.iter().filter(|volume| !is_nested(&volume.name));
    outermost.map(|volume| (volume, attempt.new_ids[&volume.name])).collect()
}

/// Records the cutover.
pub(super) fn begin(
    view: &View,
    request: &VolumeRestore,
    attempt: &CutoverAttempt,
    now: Timestamp,
) -> Result<Vec<Change>, Error> {
    check_replaceable(view, request)?;
    check(view, request, attempt.destination, &refusals(view, request, now))?;
    let mut changes = Vec::new();
    for volume in &request.volumes {
        let node = former_node(view, volume).unwrap_or(attempt.destination);
        let mut binding = Records(attempt).begin(view, &volume.name, node, now)?;
        if let Some(adoption) = &volume.adoption {
            super::adoption::check_tasks(view, adoption, node)?;
            binding.adoption = Some(adoption.clone());
        }
        changes.push(Change::Put(binding.into()));
    }
    Ok(changes)
}

/// Binds the replicas to the new copies, and advances the attempt. With a dump, the records stay until it is loaded.
pub(super) fn commit(
    view: &View,
    request: &VolumeRestore,
    attempt: &mut CutoverAttempt,
) -> Result<Vec<Change>, Error> {
    let (records, node, mut changes) = (Records(attempt), attempt.destination, Vec::new());
    let has_dump = request.volumes.iter().any(|volume| volume.dump_service.is_some());
    records.check_stopped(view)?;
    for volume in &request.volumes {
        let (mut binding, cutover) = records.get(view, &volume.name)?;
        let former = former_node(view, volume);
        if former.unwrap_or(node) != cutover.node
            || former != Some(node) && binding.copies.contains_key(&node)
        {
            return Err(record::changed_error(&volume.name));
        }
        let id = Some(attempt.new_ids[&volume.name]).filter(|_| !is_host_directory(&volume.name));
        binding.rebind(cutover.node, node, CopyState::Created(id));
        if former.is_none() {
            binding.copies.entry(node).or_default().replicas.clone_from(&volume.replicas);
        }
        // The leftover of a move may be newer than the backup, and must not be removed.
        binding.obsolete.clear();
        let missing = FormerCopy { node: cutover.node, id: attempt.id };
        let phase = CutoverPhase::Loading(former_copy(view, volume).unwrap_or(missing));
        changes.push(record::write(binding, has_dump.then_some(Cutover { node, phase, ..cutover })));
    }
    let copies = new_copies(request, attempt);
    attempt.replaced = copies.into_iter().flat_map(|(volume, id)| replaced(view, volume, node, id)).collect();
    attempt.phase = if has_dump { AttemptPhase::Loading } else { AttemptPhase::Committed };
    Ok(changes)
}

/// Returns the copies that stay when the one with this id becomes the volume: that on the destination, and the bound one.
fn replaced(
    view: &View,
    volume: &RestoredVolume,
    destination: NodeId,
    new_id: VolumeId,
) -> Vec<ReplacedCopy> {
    let (name, former) = (&volume.name, former_node(view, volume));
    let mut copies = Vec::new();
    if is_host_directory(name) {
        copies.extend(former.map(|node| (node, replaced_id(new_id))));
    } else {
        let present = view.node(destination).and_then(|node| node.volume(name)?.id);
        copies.extend(present.filter(|id| *id != new_id).map(|id| (destination, id)));
        copies
            .extend(former_copy(view, volume).filter(|it| it.node != destination).map(|it| (it.node, it.id)));
    }
    let is_removed = |node| view.cluster().is_some_and(|cluster| cluster.removed_nodes.contains_key(&node));
    copies.retain(|(node, _)| view.node(*node).is_some() && !is_removed(*node));
    let describe = |(node, id)| ReplacedCopy {
        name: name.clone(),
        node,
        id,
        generation: String::new(),
        was_bound: former == Some(node),
    };
    copies.into_iter().map(describe).collect()
}
