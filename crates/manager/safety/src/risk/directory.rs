//! The risks for the data in host directories.

use std::path::Path;

use model::{Mount, MountKind, Risk, RiskFinding, ServiceSpec};
use store::View;

use super::volume::allows_several_nodes;
use super::writers::{leaves_to_others, limit_per_node, replicas_max};
use crate::volume_binding::node_name;

pub(super) fn risks(view: &View, spec: &ServiceSpec) -> Vec<RiskFinding> {
    let mut found = Vec::new();
    for path in listed_directories(spec) {
        if writable_binds(spec).any(|mount| Path::new(&mount.source).starts_with(&path)) {
            found.extend(spread_replicas(view, spec, &path));
        }
    }
    if let Some(service) = view.service_by_name(&spec.name) {
        found.extend(directories(view, &service.spec).iter().filter_map(|path| abandoned(view, spec, path)));
    }
    found
}

fn writable_binds(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    binds(spec).filter(|mount| !mount.read_only)
}

pub(super) fn binds(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    spec.mounts().filter(|mount| matches!(mount.kind, MountKind::Bind(_)))
}

/// Returns the host directories of the label, and those that a database binds.
fn directories(view: &View, spec: &ServiceSpec) -> Vec<String> {
    let mut paths = listed_directories(spec);
    if view.may_bind_host_path(spec) {
        paths.extend(view.saved_directories(spec, &spec.task.container.mounts));
    }
    paths
}

/// Returns the mounted directories of the label, unless each node is meant to have its own files.
fn listed_directories(spec: &ServiceSpec) -> Vec<String> {
    let extensions = spec.labels.extensions();
    if extensions.has_volumes_per_node || !spec.mode.has_slots() {
        return Vec::new();
    }
    extensions.host_directories.mounted_by(&spec.task.container.mounts)
}

fn spread_replicas(view: &View, spec: &ServiceSpec, path: &str) -> Option<RiskFinding> {
    let is_decided = spec.keeps_one_copy() || limit_per_node(spec) > 0;
    (!is_decided && replicas_max(spec) > 1 && allows_several_nodes(view, spec)).then(|| {
        let text = format!(
            "several replicas are not bound to directory {path}, and each node has its own files there"
        );
        RiskFinding::new(
            Risk::SplitDirectory,
            text,
            "keep one replica, or add a constraint for the node with the data",
        )
    })
}

/// Reports a bound directory whose mount or label a change removes.
fn abandoned(view: &View, spec: &ServiceSpec, path: &str) -> Option<RiskFinding> {
    let copies = &view.volume_binding(path)?.copies;
    let (node, _) = copies.iter().find(|(_, copy)| copy.replicas.contains_key(&spec.name))?;
    let is_mounted = spec.mounts().any(|mount| Path::new(&mount.source).starts_with(path));
    let mut former = binds(&view.service_by_name(&spec.name)?.spec).filter(|mount| {
        Path::new(&mount.source).starts_with(path) || Path::new(path).starts_with(&mount.source)
    });
    let is_kept = former.all(|mount| leaves_to_others(view, spec, mount))
        || directories(view, spec).iter().any(|kept| Path::new(path).starts_with(kept))
        || is_mounted && !allows_several_nodes(view, spec);
    (!is_kept).then(|| {
        let text = format!(
            "the replica may start without the data of directory {path} on node {}",
            node_name(view, *node)
        );
        RiskFinding::new(
            Risk::AbandonedData,
            text,
            "restore the former mounts and labels, or copy the files and accept the risk",
        )
    })
}
