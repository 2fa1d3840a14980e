//! The volumes that replicas leave behind when their node is removed.

use std::collections::{BTreeMap, BTreeSet};

use model::{BoundCopy, Node, Task, has_volumes_per_node};
use placeholder::{Placeholders, TaskContext};
use store::{Change, Key, View};

use crate::volume_binding::{nodes_with_files, replicas};

/// Describes each volume whose replicas use the copy of this node, and what they start on without the node.
pub(crate) fn describe(view: &View, node: &Node) -> Vec<String> {
    let mut copies = copies_of_tasks(view, node);
    let bound = view.volume_bindings().filter_map(|binding| Some((binding, binding.copies.get(&node.id)?)));
    copies.extend(bound.map(|(binding, copy)| (binding.name.clone(), copy.clone())));
    let describe = |(name, copy): (&String, &BoundCopy)| {
        format!("volume {name} has the data of {}, which {}", replicas(copy), fallback(view, name, node))
    };
    copies.iter().map(describe).collect()
}

/// Describes what replicas do that have lost their binding.
fn fallback(view: &View, name: &str, node: &Node) -> String {
    let binding = view.volume_binding(name);
    if binding.is_some_and(|binding| binding.copies.keys().any(|other| *other != node.id)) {
        return "would then start on the copy of another replica, or on an empty volume".to_owned();
    }
    let others = nodes_with_files(view, name).filter(|other| other.id != node.id);
    match others.map(|other| other.name()).collect::<Vec<_>>().as_slice() {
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

/// Returns the copies that tasks of the node have used without a binding, as they do until all managers are upgraded.
fn copies_of_tasks(view: &View, node: &Node) -> BTreeMap<String, BoundCopy> {
    let mut copies = BTreeMap::<String, BoundCopy>::new();
    for task in view.tasks_on_node(node.id) {
        let Some(service) = view.service(task.service).map(|service| &service.spec) else { continue };
        if !service.mode.has_slots() || has_volumes_per_node(&service.labels) {
            continue;
        }
        let slot = if service.mode.is_job() { 0 } else { task.slot };
        let is_unbound = |name: &String| node.has_volume(name) && view.volume_binding(name).is_none();
        for name in volume_names(view, node, task).into_iter().filter(is_unbound) {
            copies.entry(name).or_default().replicas.entry(service.name.clone()).or_default().insert(slot);
        }
    }
    copies
}

/// Returns the names of a task's local volumes, except those that only this task or its node would use.
fn volume_names(view: &View, node: &Node, task: &Task) -> BTreeSet<String> {
    let Some((spec, description)) = view.spec(task.spec_id()).zip(node.description.as_deref()) else {
        return BTreeSet::new();
    };
    let placeholders = Placeholders::new(TaskContext::new(task, "", spec, (node.id, description)));
    let is_private = |source: &str| {
        source.contains("{{")
            && [".Node", ".Task.ID", ".Task.Name"].iter().any(|field| source.contains(field))
    };
    let mounts = spec.task.container.mounts.iter();
    let mounts = mounts.filter(|mount| mount.is_local_volume() && !is_private(&mount.source));
    mounts.filter_map(|mount| placeholders.expand_source(mount).ok()).collect()
}

/// Returns the changes that remove a node from all bindings.
pub(crate) fn release(view: &View, node: &Node) -> Vec<Change> {
    let bindings = view
        .volume_bindings()
        .filter(|binding| binding.copies.contains_key(&node.id) || binding.obsolete.contains_key(&node.id));
    bindings
        .map(|binding| {
            let mut binding = (**binding).clone();
            binding.obsolete.remove(&node.id);
            if binding.copies.remove(&node.id).is_some() {
                // What a move has left on other nodes may now be the only copy of the data.
                binding.obsolete.clear();
            }
            match binding.copies.is_empty() {
                true => Change::Delete(Key::VolumeBinding(binding.id), binding.meta.version),
                false => Change::Put(binding.into()),
            }
        })
        .collect()
}
