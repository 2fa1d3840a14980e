//! The volumes of all nodes, as the cluster state has them.

use std::collections::{BTreeMap, BTreeSet};

use model::{Node, NodeVolume, VolumeBinding, VolumeContent, VolumeId};
use placeholder::{Placeholders, TaskContext};
use store::View;

use crate::volume_binding::task_name;

/// The volume of a name on one node.
#[derive(Debug, Clone)]
pub struct VolumeCopy<'a> {
    pub name: &'a str,
    pub id: Option<VolumeId>,
    pub node: &'a Node,
    pub status: VolumeCopyStatus,
    /// The replicas that are bound to the copy, or whose tasks mount it.
    pub replicas: BTreeSet<Replica<'a>>,
}

/// A replica of a service, which may have been removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replica<'a> {
    service: &'a str,
    /// 0 for all tasks of a job or of a global service.
    slot: u32,
}

impl std::fmt::Display for Replica<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.slot {
            0 => formatter.write_str(self.service),
            slot => write!(formatter, "{}.{slot}", self.service),
        }
    }
}

/// The status of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum VolumeCopyStatus {
    Bound,
    /// It is bound, and its node has not reported it yet.
    Pending,
    /// It is bound, and its node no longer has it.
    Lost,
    /// It has files, and no replica is bound to it.
    Unbound,
    /// It has no files, and no replica is bound to it.
    Empty,
    /// An unfinished move has left it behind.
    #[strum(serialize = "unfinished move")]
    UnfinishedMove,
    /// Its files are on another file system.
    #[strum(serialize = "mount options")]
    MountOptions,
}

impl VolumeCopyStatus {
    /// Returns the name that users see.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Returns the copies that nodes have reported last or that replicas are bound to, ordered by name and node.
pub fn volume_copies(view: &View) -> Vec<VolumeCopy<'_>> {
    let mut copies: Vec<VolumeCopy<'_>> = view.nodes().flat_map(|node| reported_copies(view, node)).collect();
    copies.extend(view.volume_bindings().flat_map(|binding| missing_copies(view, binding)));
    copies.sort_by_cached_key(|copy| (copy.name, copy.node.name()));
    copies
}

fn reported_copies<'a>(view: &'a View, node: &'a Node) -> Vec<VolumeCopy<'a>> {
    let Some(description) = node.description.as_ref().filter(|it| !it.volumes.volumes.is_empty()) else {
        return Vec::new();
    };
    let mut users: BTreeMap<String, BTreeSet<Replica<'_>>> = BTreeMap::new();
    for task in view.tasks_on_node(node.id).filter(|task| task.is_live()) {
        let Some(spec) = view.template(task.template_id()) else { continue };
        let is_job = view.service(task.service).is_some_and(|service| service.spec.mode.is_job());
        let replica = Replica { service: &spec.service_name, slot: if is_job { 0 } else { task.slot } };
        for mount in spec.mounts().filter(|mount| mount.named_volume().is_some()) {
            let task_name = task_name(view, task);
            let context = TaskContext::new(task, &task_name, spec, (node.id, description));
            if let Ok(name) = Placeholders::new(context).expand_source(mount) {
                users.entry(name).or_default().insert(replica);
            }
        }
    }
    let copy = |volume: &'a NodeVolume| {
        let binding = view.volume_binding(&volume.name).map(|binding| &**binding);
        let status = status(binding, node, volume);
        let mut replicas = users.remove(&volume.name).unwrap_or_default();
        let bound = binding.and_then(|binding| binding.copies.get(&node.id));
        if bound.is_some_and(|copy| copy.is_lost(&volume.name, node)) {
            // The node rejects the tasks that need the lost copy.
            let lost = bound_replicas(binding, node);
            replicas.retain(|replica| !lost.contains(replica));
        } else {
            replicas.extend(bound_replicas(binding, node));
        }
        VolumeCopy { name: &volume.name, id: volume.id, node, status, replicas }
    };
    description.volumes.volumes.iter().map(copy).collect()
}

fn status(binding: Option<&VolumeBinding>, node: &Node, volume: &NodeVolume) -> VolumeCopyStatus {
    let bound = binding.and_then(|binding| binding.copies.get(&node.id));
    let obsolete = binding.and_then(|binding| binding.obsolete.get(&node.id));
    match volume.content {
        VolumeContent::Mounted => VolumeCopyStatus::MountOptions,
        _ if bound.is_some_and(|copy| !copy.is_lost(&volume.name, node)) => VolumeCopyStatus::Bound,
        _ if obsolete.is_some_and(|id| volume.id == Some(*id)) => VolumeCopyStatus::UnfinishedMove,
        VolumeContent::Empty => VolumeCopyStatus::Empty,
        VolumeContent::Files => VolumeCopyStatus::Unbound,
    }
}

/// Returns the bound copies that their nodes do not report.
fn missing_copies<'a>(view: &'a View, binding: &'a VolumeBinding) -> impl Iterator<Item = VolumeCopy<'a>> {
    binding.copies.iter().filter_map(move |(node, copy)| {
        let node = view.node(*node)?;
        let status = if copy.is_lost(&binding.name, node) {
            VolumeCopyStatus::Lost
        } else if model::is_host_directory(&binding.name) && copy.state != model::CopyState::Pending {
            VolumeCopyStatus::Bound
        } else {
            node.volume(&binding.name).is_none().then_some(VolumeCopyStatus::Pending)?
        };
        let replicas = bound_replicas(Some(binding), node);
        Some(VolumeCopy { name: &binding.name, id: copy.state.id(), node, status, replicas })
    })
}

fn bound_replicas<'a>(binding: Option<&'a VolumeBinding>, node: &Node) -> BTreeSet<Replica<'a>> {
    let copy = binding.and_then(|binding| binding.copies.get(&node.id));
    let services = copy.into_iter().flat_map(|copy| &copy.replicas);
    services.flat_map(|(service, slots)| slots.iter().map(|slot| Replica { service, slot: *slot })).collect()
}
