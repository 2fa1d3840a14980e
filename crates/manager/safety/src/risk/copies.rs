//! The risk that the replicas of a service have separate copies of files that they are meant to share.

use model::{Risk, RiskFinding, ServiceSpec, describe_binding, is_host_directory};
use store::View;

use super::volume::allows_several_nodes;
use super::writers::{is_exclusive, limit_per_node, replicas_max};
use crate::volume_name::VolumeName;

/// The members of a replicated database need a copy each, so that an exclusive directory is no risk.
pub(super) fn risks(view: &View, spec: &ServiceSpec) -> Vec<RiskFinding> {
    if !view.binds_replicas(spec) || spec.mode.is_job() {
        return Vec::new();
    }
    let mut found = Vec::new();
    for volume in VolumeName::all(view, spec).filter(|it| it.is_fixed() && it.can_be_bound()) {
        let is_split = match volume.binding() {
            Some(binding) => has_several_copies(view, spec, &binding.name),
            None => limit_per_node(spec) > 0 && replicas_max(spec) > 1 && allows_several_nodes(view, spec),
        };
        if is_split && !volume.mount.read_only && !is_exclusive(view, spec, volume.mount) {
            found.push(finding(&volume.mount.source));
        }
    }
    for mount in spec.mounts().filter(|mount| !mount.read_only) {
        for path in view.saved_directories(spec, std::slice::from_ref(mount)) {
            if has_several_copies(view, spec, &path) && !is_exclusive(view, spec, mount) {
                found.push(finding(&path));
            }
        }
    }
    found
}

fn has_several_copies(view: &View, spec: &ServiceSpec, name: &str) -> bool {
    let copies = view.volume_binding(name).into_iter().flat_map(|binding| binding.copies.values());
    copies.filter(|copy| copy.replicas.contains_key(&spec.name)).count() > 1
}

fn finding(name: &str) -> RiskFinding {
    let risk = if is_host_directory(name) { Risk::SplitDirectory } else { Risk::SeparateCopies };
    let text = format!("replicas on different nodes have different files in {}", describe_binding(name));
    RiskFinding::new(
        risk,
        text,
        "remove a limit per node, and merge existing copies as docs/deploy/storage.md shows",
    )
}
