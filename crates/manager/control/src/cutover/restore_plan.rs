//! The decisions of a restore: the copies that it replaces, its destination, and its changes to the bindings.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    Availability, CopyState, Cutover, CutoverPhase, FormerCopy, Node, NodeId, NodeState, Replicas, Timestamp,
    VolumeId,
};
use store::{Change, Coverage, UncoveredReason, View};

use super::group::Group;
use super::record::{self, Records, is_gone};
use crate::volume_binding::{node_name, refusal};
use crate::volume_move_plan::{check_target, mount_options_error, random_id};
use crate::{Error, find};

/// The arguments of [`Control::restore_volumes`](crate::Control::restore_volumes).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeRestore {
    /// All volumes of a backup.
    pub volumes: Vec<VolumeBackup>,
    /// The name of the node on which they were saved.
    pub host: String,
    /// The destination, by name or id; if empty, it is chosen.
    pub node: String,
}

/// A volume in a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeBackup {
    pub name: String,
    pub replicas: Replicas,
    /// The service in whose task a dump is loaded.
    pub dump_service: Option<String>,
}

impl VolumeBackup {
    /// Returns `true` if restoring it along with another volume stops no further replicas.
    pub fn accompanies(&self, other: &Self, view: &View) -> bool {
        let own = self.group(view).replicas;
        own.is_empty() || !own.is_disjoint(&other.group(view).replicas)
    }

    /// Returns the services that its restore restarts.
    pub fn services(&self, view: &View) -> BTreeSet<String> {
        let mut users = Group::default();
        let bound =
            self.former_node(view).and_then(|node| view.volume_binding(&self.name)?.copies.get(&node));
        users.add_users(view, &self.name, bound.map_or(&self.replicas, |copy| &copy.replicas));
        users.replicas.into_iter().map(|(service, _)| service).collect()
    }

    fn group(&self, view: &View) -> Group {
        let mut group =
            self.former_node(view).map(|node| Group::of(view, &self.name, node)).unwrap_or_default();
        group.add_users(view, &self.name, &self.replicas);
        group
    }

    /// Returns the node of the bound copy that the backup replaces.
    pub(super) fn former_node(&self, view: &View) -> Option<NodeId> {
        let binding = view.volume_binding(&self.name)?;
        let own = self
            .replicas
            .iter()
            .find_map(|(service, slots)| slots.iter().find_map(|slot| binding.node_of(service, *slot)));
        // The service may have been renamed. The copy of another replica is separate data.
        let only = binding.copies.first_key_value().filter(|(_, copy)| {
            binding.copies.len() == 1 && self.replicas.keys().all(|it| !copy.replicas.contains_key(it))
        });
        own.or(only.map(|(node, _)| *node))
    }

    pub(super) fn former_copy(&self, view: &View) -> Option<FormerCopy> {
        let node = self.former_node(view)?;
        Some(FormerCopy { node, id: view.volume_binding(&self.name)?.copies.get(&node)?.state.id()? })
    }
}

/// Returns the replicas of the bound copy of a volume on a node, or else those of its only copy.
pub fn bound_replicas(view: &View, name: &str, node: Option<NodeId>) -> Result<Replicas, Error> {
    let subject = model::describe_binding(name);
    let binding =
        view.volume_binding(name).ok_or_else(|| refusal(format!("no replica is bound to {subject}")))?;
    let only = binding.copies.values().next().filter(|_| binding.copies.len() == 1);
    let copy = node.and_then(|node| binding.copies.get(&node)).or(only);
    let copy = copy
        .ok_or_else(|| refusal(format!("{subject} has several copies: name the node of one with --node")))?;
    Ok(copy.replicas.clone())
}

impl VolumeRestore {
    /// Returns the request that activates former copies of a node, and their ids. A copy has a standby name, or still
    /// that of its volume.
    pub(super) fn of_former_copies(
        view: &View,
        node: &str,
        copies: &[String],
    ) -> Result<(Self, Vec<VolumeId>), Error> {
        let node = find::node(view, node)?;
        let mut request = Self { volumes: Vec::new(), host: node.name(), node: node.id.to_string() };
        let mut ids = Vec::new();
        for copy in copies {
            let (name, id) = model::parse_standby_name(copy).unwrap_or((copy, random_id()));
            // Nodes report no host directories.
            let id = if model::is_host_directory(name) {
                Some(id)
            } else {
                node.volume(copy).and_then(|it| it.id)
            };
            let is_in_use = view.volume_binding(copy).is_some_and(|it| it.copies.contains_key(&node.id));
            let absent = || refusal(format!("node {} has no former copy {copy} of a restore", node.name()));
            ids.push(id.filter(|_| !is_in_use).ok_or_else(absent)?);
            if request.volumes.iter().any(|other| other.name == name) {
                return Err(refusal(format!("name only one copy of {}", model::describe_binding(name))));
            }
            let replicas = bound_replicas(view, name, Some(node.id))?;
            request.volumes.push(VolumeBackup { name: name.to_owned(), replicas, dump_service: None });
        }
        Ok((request, ids))
    }

    /// Returns the records of a new cutover.
    pub(super) fn records(&self, destination: NodeId) -> Records {
        let names = self.volumes.iter().map(|volume| volume.name.clone()).collect();
        Records { id: random_id(), names, destination }
    }

    /// Returns the node that gets the volumes: preferably the one that has them, then the one that had them.
    pub fn destination(&self, view: &View, now: Timestamp) -> Result<NodeId, Error> {
        let refusals = self.refusals(view, now);
        let mut nodes: Vec<&Node> = view.nodes().map(|node| &**node).collect();
        nodes.sort_by_cached_key(|node| {
            let is_inactive = node.spec.availability != Availability::Active;
            let tasks = view.tasks_on_node(node.id).filter(|task| task.is_live()).count();
            (node.status.state != NodeState::Ready, is_inactive, node.name() != self.host, tasks)
        });
        let present =
            self.volumes.iter().filter_map(|it| it.former_node(view)).find(|it| !is_gone(view, *it));
        let requested = if self.node.is_empty() { present } else { Some(find::node(view, &self.node)?.id) };
        let accepting =
            || nodes.iter().map(|node| node.id).find(|id| self.check(view, *id, &refusals).is_ok());
        let chosen = requested.or_else(accepting).or(nodes.first().map(|node| node.id));
        let chosen = chosen.ok_or_else(|| refusal("the cluster has no node".to_owned()))?;
        self.check(view, chosen, &refusals).map(|()| chosen)
    }

    fn refusals(&self, view: &View, now: Timestamp) -> BTreeMap<NodeId, String> {
        let mut group = Group::default();
        for volume in &self.volumes {
            group.replicas.extend(volume.group(view).replicas);
        }
        group.refusals(view, now)
    }

    fn check(&self, view: &View, id: NodeId, refusals: &BTreeMap<NodeId, String>) -> Result<(), Error> {
        let node = view.node(id).filter(|node| node.status.state == NodeState::Ready);
        let node = node.ok_or_else(|| {
            refusal(format!("node {} is not ready: choose another one with --node", node_name(view, id)))
        })?;
        for volume in &self.volumes {
            let (name, former) = (&volume.name, volume.former_node(view));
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
            self.left_behind(view, id).into_iter().find(|(_, it)| !is_gone(view, *it))
        {
            return Err(refusal(format!(
                "the replicas also use {} on node {}, which is not in the backup: restore there, and then use `drover volume move`",
                model::describe_binding(&name),
                node_name(view, other)
            )));
        }
        // On their present node, the replicas are in their own way.
        let stays = self.volumes.iter().any(|volume| volume.former_node(view) == Some(id));
        refusals.get(&id).filter(|_| !stays).map_or(Ok(()), |reason| Err(refusal(reason.clone())))
    }

    /// Returns the bindings of the replicas that are neither in the backup nor on the destination, with their nodes.
    fn left_behind(&self, view: &View, destination: NodeId) -> BTreeMap<String, NodeId> {
        let mut others = BTreeMap::new();
        for volume in &self.volumes {
            if let Some(node) = volume.former_node(view).filter(|node| *node != destination) {
                others.extend(Group::of(view, &volume.name, node).names.into_iter().map(|name| (name, node)));
            }
        }
        others.retain(|name, _| self.volumes.iter().all(|volume| volume.name != *name));
        others
    }

    /// Adds the volumes of lost nodes whose backup is disabled, which start empty. Returns notes on these, and on all
    /// other data for which the replicas go on waiting.
    pub(super) fn with_unsaved(&self, view: &View, destination: NodeId) -> (Self, Vec<String>) {
        let (mut request, mut notes, uncovered) = (self.clone(), Vec::new(), Coverage::of(view).uncovered);
        for (name, node) in self.left_behind(view, destination) {
            let is_disabled =
                uncovered.iter().any(|it| it.name == name && it.reason == UncoveredReason::Disabled);
            match view.volume_binding(&name).and_then(|binding| binding.copies.get(&node)).filter(|_| is_disabled) {
                Some(copy) => {
                    notes.push(format!("volume {name} starts empty, since its backup is disabled"));
                    request.volumes.push(VolumeBackup { name, replicas: copy.replicas.clone(), dump_service: None });
                }
                None if view.newest_backup(&name, node).is_some() => notes.push(format!(
                    "the replicas start once {} is restored on node {} too",
                    model::describe_binding(&name),
                    node_name(view, destination)
                )),
                None => notes.push(format!(
                    "the replicas still wait for {}, which is not in this backup: restore it on node {target} too, or give \
                     up its data with `drover volume bind {name} {target} --force`",
                    model::describe_binding(&name),
                    target = node_name(view, destination)
                )),
            }
        }
        (request, notes)
    }

    pub(super) fn has_dump(&self) -> bool {
        self.volumes.iter().any(|volume| volume.dump_service.is_some())
    }

    /// Records the cutover.
    pub(super) fn begin(&self, view: &View, records: &Records, now: Timestamp) -> Result<Vec<Change>, Error> {
        self.check(view, records.destination, &self.refusals(view, now))?;
        let mut changes = Vec::new();
        for volume in &self.volumes {
            let node = volume.former_node(view).unwrap_or(records.destination);
            changes.push(Change::Put(records.begin(view, &volume.name, node, now)?.into()));
        }
        Ok(changes)
    }

    /// Binds the replicas to the copies with these ids. With a dump, the records stay until it is loaded.
    pub(super) fn commit(
        &self,
        view: &View,
        records: &Records,
        ids: &[VolumeId],
    ) -> Result<Vec<Change>, Error> {
        records.check_stopped(view)?;
        let (node, mut changes) = (records.destination, Vec::new());
        for (volume, id) in self.volumes.iter().zip(ids) {
            let (mut binding, cutover) = records.get(view, &volume.name)?;
            let former = volume.former_node(view);
            if former.unwrap_or(node) != cutover.node
                || former != Some(node) && binding.copies.contains_key(&node)
            {
                return Err(record::changed_error(&volume.name));
            }
            let id = Some(*id).filter(|_| !model::is_host_directory(&volume.name));
            binding.rebind(cutover.node, node, CopyState::Created(id));
            if former.is_none() {
                binding.copies.entry(node).or_default().replicas.clone_from(&volume.replicas);
            }
            // The leftover of a move may be newer than the backup, and must not be removed.
            binding.obsolete.clear();
            let missing = FormerCopy { node: cutover.node, id: records.id };
            let phase = CutoverPhase::Loading(volume.former_copy(view).unwrap_or(missing));
            changes
                .push(record::write(binding, self.has_dump().then_some(Cutover { node, phase, ..cutover })));
        }
        Ok(changes)
    }
}
