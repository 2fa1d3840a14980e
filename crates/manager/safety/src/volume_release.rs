//! The data of a node that is removed. Its bindings stay until a user restores or discards that data.

use std::collections::BTreeMap;

use model::{BoundCopy, Node, NodeId, NodeVolume, VolumeContent};
use store::{Change, Key, View};

use crate::Error;
use crate::volume_binding::{check_idle, nodes_with_files, replicas};
use crate::volume_name::VolumeName;

/// Describes each volume whose replicas use the copy of this node, and what they do without the node.
pub fn describe(view: &View, node: &Node) -> Vec<String> {
    describe_with_replicas(view, node).into_iter().map(|(text, _)| text).collect()
}

/// Returns these descriptions, each with the replicas that it is about.
pub fn describe_with_replicas(view: &View, node: &Node) -> Vec<(String, model::Replicas)> {
    describe_copies(view, node, &used_copies(view, node))
}

fn used_copies(view: &View, node: &Node) -> BTreeMap<String, BoundCopy> {
    let mut copies = unbound_copies(view, node);
    let bound = view.volume_bindings().filter_map(|binding| Some((binding, binding.copies.get(&node.id)?)));
    copies.extend(bound.map(|(binding, copy)| (binding.name.clone(), copy.clone())));
    // No command removes a host directory, so its binding counts only while a service uses it.
    copies.retain(|name, copy| !model::is_host_directory(name) || view.is_directory_in_use(name, copy));
    copies
}

fn describe_copies(
    view: &View,
    node: &Node,
    copies: &BTreeMap<String, BoundCopy>,
) -> Vec<(String, model::Replicas)> {
    let describe = |name: &str, copy: &BoundCopy| {
        let (replicas, fallback) = (replicas(copy), fallback(view, name, node));
        match node.volume(name).is_some_and(|volume| !volume.is_local()) {
            true => format!(
                "volume {name} mounts the data of {replicas}, which {fallback}, unless you first create it on another \
                 node with the same options"
            ),
            false => {
                format!("{} has the data of {replicas}, which {fallback}", model::describe_binding(name))
            }
        }
    };
    copies.iter().map(|(name, copy)| (describe(name, copy), copy.replicas.clone())).collect()
}

/// Describes what the replicas of a copy do without its node.
fn fallback(view: &View, name: &str, node: &Node) -> String {
    if view.volume_binding(name).is_some() {
        return "would then wait until that data is restored or discarded".to_owned();
    }
    let others = nodes_with_files(view, name).filter(|other| other.id != node.id);
    let is_filled = |mount: &model::Mount| mount.source == name && mount.initial_archive().is_some();
    match others.map(|other| other.name()).collect::<Vec<_>>().as_slice() {
        [] if view.services().any(|service| service.spec.mounts().any(is_filled)) => {
            "would then start on a new volume with the project files of its first deployment".to_owned()
        }
        [] => "would then start on an empty volume".to_owned(),
        [other] => format!("would then start on the copy on node {other}"),
        several => {
            format!(
                "would then wait until `drover volume bind {name} NODE` chooses one of {}",
                several.join(", ")
            )
        }
    }
}

/// Returns the copies with files that services would use although they have no binding: they had no task on the node yet,
/// or not since all managers were upgraded. The last node with the mount options of a volume counts too.
fn unbound_copies(view: &View, node: &Node) -> BTreeMap<String, BoundCopy> {
    let volumes = node.description.iter().flat_map(|description| &description.volumes.volumes);
    let is_mounted_elsewhere = |name: &str| {
        let others = view.nodes().filter(|other| other.id != node.id);
        others.filter_map(|other| other.volume(name)).any(|volume| !volume.is_local())
    };
    let has_data = |volume: &&NodeVolume| match volume.content {
        VolumeContent::Files => true,
        VolumeContent::Mounted => !is_mounted_elsewhere(&volume.name),
        VolumeContent::Empty => false,
    };
    let unbound = volumes.filter(|volume| view.volume_binding(&volume.name).is_none()).filter(has_data);
    let names: Vec<&String> = unbound.map(|volume| &volume.name).collect();
    let mut copies = BTreeMap::<String, BoundCopy>::new();
    for service in view.services().map(|service| &service.spec).filter(|spec| view.binds_replicas(spec)) {
        for volume in VolumeName::all(view, service).filter(|volume| volume.can_be_bound()) {
            for name in names.iter().filter(|name| volume.matches(node, name)) {
                // Slot 0 stands for the whole service.
                copies.entry((*name).clone()).or_default().replicas.insert(service.name.clone(), [0].into());
            }
        }
    }
    copies
}

/// Returns the changes that cancel the unfinished moves from and to a node that is removed.
pub fn cancel_moves(view: &View, node: NodeId) -> Vec<Change> {
    let mut changes = Vec::new();
    for stored in view.volume_bindings().filter(|binding| !binding.obsolete.is_empty()) {
        let mut binding = (**stored).clone();
        binding.obsolete.remove(&node);
        if binding.copies.contains_key(&node) {
            // What a move has left on other nodes may now be the only copy of the data.
            binding.obsolete.clear();
        }
        if binding != **stored {
            changes.push(Change::Put(binding.into()));
        }
    }
    changes
}

/// Returns the change that gives up the copies of a volume on removed nodes, if there are any.
pub fn discard(view: &View, name: &str) -> Result<Option<Change>, Error> {
    release(view, name, |node| view.node(node).is_none())
}

/// Returns the change that gives up the bound copies of the selected nodes, if there are any.
pub(crate) fn release(
    view: &View,
    name: &str,
    is_selected: impl Fn(NodeId) -> bool,
) -> Result<Option<Change>, Error> {
    let Some(stored) = view.volume_binding(name) else { return Ok(None) };
    let mut binding = (**stored).clone();
    for &node in stored.copies.keys() {
        if is_selected(node) {
            binding.release(node);
            // What a move has left on other nodes may now be the only copy of the data.
            binding.obsolete.clear();
        }
    }
    if binding == **stored {
        return Ok(None);
    }
    check_idle(view, name)?;
    Ok(Some(match binding.copies.is_empty() {
        true => Change::Delete(Key::VolumeBinding(binding.id), binding.meta.version),
        false => Change::Put(binding.into()),
    }))
}
