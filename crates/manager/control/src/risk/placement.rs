//! The risks of bindings that restrict the nodes of a service.

use std::collections::BTreeSet;

use model::{Node, NodeId, Risk, RiskFinding, ServiceSpec, VolumeBinding};
use store::View;

use super::volume::{allows_several_nodes, matches_constraints, replica_count};
use crate::volume_binding::node_name;
use crate::volume_name::{VolumeName, short_list};

pub(super) fn risks(view: &View, spec: &ServiceSpec) -> Vec<RiskFinding> {
    if !spec.binds_volumes() {
        return Vec::new();
    }
    let volumes = || VolumeName::all(view, spec).filter(|volume| volume.can_be_bound());
    let mut bindings: Vec<&VolumeBinding> = volumes().filter_map(VolumeName::binding).collect();
    for path in spec.bound_directories() {
        bindings.extend(view.volume_binding(&path).map(|binding| &**binding));
    }
    let mut found: Vec<RiskFinding> = volumes().filter_map(|volume| gathered(view, spec, volume)).collect();
    let mut reachable = Vec::new();
    for binding in bindings {
        match excluded(view, spec, binding) {
            Some(finding) => found.push(finding),
            None => reachable.push(binding),
        }
    }
    found.extend(without_common_node(view, &reachable));
    found
}

fn describe(view: &View, binding: &VolumeBinding) -> String {
    let nodes = short_list(binding.copies.keys().map(|node| node_name(view, *node)).collect());
    format!("{} on {}", model::describe_binding(&binding.name), nodes.unwrap_or_default())
}

/// Reports data that the service has not used yet, and whose nodes its constraints exclude.
fn excluded(view: &View, spec: &ServiceSpec, binding: &VolumeBinding) -> Option<RiskFinding> {
    let excludes = |node: &Node| !matches_constraints(spec, node);
    let is_excluded = binding.copies.iter().all(|(node, copy)| {
        !copy.replicas.contains_key(&spec.name) && view.node(*node).is_some_and(|node| excludes(node))
    });
    is_excluded.then(|| {
        let effect = match model::is_host_directory(&binding.name) {
            true => "the replica does not get those files",
            false => "new tasks stay pending",
        };
        let text = format!("the constraints exclude {}, so {effect}", describe(view, binding));
        RiskFinding::new(Risk::SplitDirectory, text, "allow that node, or remove the mount")
    })
}

fn without_common_node(view: &View, bindings: &[&VolumeBinding]) -> Option<RiskFinding> {
    let nodes = bindings.iter().map(|binding| binding.copies.keys().copied().collect::<BTreeSet<NodeId>>());
    if !nodes.reduce(|common, next| &common & &next)?.is_empty() {
        return None;
    }
    let places = short_list(bindings.iter().map(|binding| describe(view, binding)).collect())?;
    let text = format!("new tasks stay pending, since no node has all of {places}");
    let remedy = "remove a mount, or move the data to a node that all of its services allow";
    Some(RiskFinding::new(Risk::SplitDirectory, text, remedy))
}

/// Reports several replicas that get a project volume with one copy. In an update, they join the copy of the first.
fn gathered(view: &View, spec: &ServiceSpec, volume: VolumeName<'_>) -> Option<RiskFinding> {
    let name = &volume.mount.source;
    let current = view.service_by_name(&spec.name).map(|service| &service.spec);
    let has_one_copy = match volume.binding() {
        Some(binding) => binding.copies.len() == 1,
        None => current.is_some_and(|current| replica_count(current) > 0),
    };
    let is_gathered = has_one_copy
        && volume.mount.project_source().is_some()
        && replica_count(spec) > 1
        && current.is_none_or(|current| current.mounts().all(|mount| mount.source != *name))
        && allows_several_nodes(view, spec);
    is_gathered.then(|| {
        let text = format!("all replicas run on the node of volume {name}, and stop if that node fails");
        RiskFinding::new(
            Risk::SplitDirectory,
            text,
            "remove the mount, or use a volume on a network file system",
        )
    })
}
