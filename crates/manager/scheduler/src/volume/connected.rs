//! The node of a new volume. Volumes that services need together must be on one node, whichever service starts first.

use std::collections::BTreeSet;

use model::{Node, NodeId, ReleaseStep, ServiceSpec, TaskTemplate};
use store::View;

use super::{Bindings, Location};
use crate::request::parse_constraints;

/// Returns the place for the new volumes of a service, if other services of its stack connect them with an existing one.
///
/// The constraints of the template take precedence.
pub(super) fn locate(
    bindings: &Bindings<'_>,
    service: &ServiceSpec,
    template: &TaskTemplate,
) -> Option<Location> {
    let (view, stack) = (bindings.view(), service.stack()?);
    let mut connected = names_on_one_node(view, service);
    if connected.is_empty() {
        return None;
    }
    // A release may write a service only after its dependencies have started.
    let releases = view.releases_of_stack(stack).filter(|release| !release.state.has_ended());
    let planned = releases.flat_map(|release| release.steps.iter().filter_map(ReleaseStep::spec));
    let specs = view.services_of_stack(stack).map(|service| service.requested_spec()).chain(planned);
    let mut groups: Vec<BTreeSet<String>> = specs.map(|spec| names_on_one_node(view, spec)).collect();
    let constraints = parse_constraints(template);
    let is_eligible = |node: &Node| constraints.iter().all(|constraint| constraint.matches(node));
    while let Some(index) = groups.iter().position(|group| !group.is_disjoint(&connected)) {
        for volume in groups.remove(index) {
            if let Some(node) = only_node(bindings, &volume)
                && view.node(node).is_some_and(|node| is_eligible(node))
            {
                return Some(Location::Beside { volume, node });
            }
            connected.insert(volume);
        }
    }
    None
}

/// Returns the volumes and host directories of a service, unless its replicas may have separate copies.
fn names_on_one_node(view: &View, spec: &ServiceSpec) -> BTreeSet<String> {
    let has_one_copy = spec.keeps_one_copy() || spec.replicas().is_none_or(|replicas| replicas <= 1);
    if !has_one_copy || !view.binds_replicas(spec) {
        return BTreeSet::new();
    }
    let volumes = spec.mounts().filter(|mount| mount.is_local_volume()).map(|mount| mount.source.clone());
    let volumes = volumes.filter(|name| !name.is_empty() && !name.contains("{{"));
    volumes.chain(view.bound_directories(spec, &spec.task.container.mounts)).collect()
}

/// Returns the node of a volume that has exactly one copy.
fn only_node(bindings: &Bindings<'_>, name: &str) -> Option<NodeId> {
    let nodes: Vec<NodeId> = match bindings.get(name) {
        Some(binding) => binding.copies.keys().copied().collect(),
        None => bindings.view().nodes().filter(|node| node.has_volume(name)).map(|node| node.id).collect(),
    };
    (nodes.len() == 1).then(|| nodes[0])
}
