//! The risks for the data in host directories.

use std::path::Path;

use model::{Mode, Mount, MountKind, ProjectArchive, Risk, RiskFinding, ServiceSpec};
use store::View;

use super::volume::{allows_several_nodes, has_start_first};
use crate::volume_binding::node_name;
use crate::volume_name::short_list;

pub(super) fn risks(view: &View, spec: &ServiceSpec) -> Vec<RiskFinding> {
    let mut found = Vec::new();
    for path in directories(spec) {
        if writable_binds(spec).any(|mount| Path::new(&mount.source).starts_with(&path)) {
            found.extend(several_writers(spec, &path));
            found.extend(spread_replicas(view, spec, &path));
        }
        found.extend(separated_services(view, spec, &path));
    }
    if let Some(service) = view.service_by_name(&spec.name) {
        found.extend(directories(&service.spec).iter().filter_map(|path| abandoned(view, spec, path)));
        found.extend(binds(spec).filter_map(|bind| replaced_archive(&service.spec, bind)));
    }
    found
}

fn writable_binds(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    binds(spec).filter(|mount| !mount.read_only)
}

pub(super) fn binds(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    spec.mounts().filter(|mount| matches!(mount.kind, MountKind::Bind(_)))
}

/// Reports a bind mount that replaces uploaded files, as `docker stack deploy` sends it for a relative path.
fn replaced_archive(current: &ServiceSpec, bind: &Mount) -> Option<RiskFinding> {
    let Mount { source, target, .. } = bind;
    let was_uploaded =
        current.mounts().any(|it| it.target == *target && ProjectArchive::parse(&it.source).is_some());
    was_uploaded.then(|| {
        let text =
            format!("host path {source} replaces the uploaded files at {target}, and nodes may lack it");
        let remedy = "unless all its nodes have that path, upload the files with `drover stack deploy`";
        RiskFinding::new(Risk::MissingDirectory, text, remedy)
    })
}

/// Returns the mounted host directories, unless each node is meant to have its own files.
fn directories(spec: &ServiceSpec) -> Vec<String> {
    let extensions = spec.labels.extensions();
    if extensions.has_volumes_per_node || !spec.mode.has_slots() {
        return Vec::new();
    }
    extensions.host_directories.mounted_by(&spec.task.container.mounts)
}

fn may_have_several_replicas(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Mode::Replicated { replicas: 2.. })
        || spec.autoscale_bounds().is_some_and(|bounds| bounds.max > 1)
}

fn several_writers(spec: &ServiceSpec, path: &str) -> Option<RiskFinding> {
    let is_one_per_node = spec.task.placement.as_ref().is_some_and(|placement| placement.max_replicas == 1);
    (has_start_first(spec) || may_have_several_replicas(spec) && !is_one_per_node).then(|| {
        let text =
            format!("several tasks of a node may write to directory {path}, which corrupts a database");
        RiskFinding::new(Risk::TwoWriters, text, "keep one replica with stop-first, or mount it read-only")
    })
}

fn spread_replicas(view: &View, spec: &ServiceSpec, path: &str) -> Option<RiskFinding> {
    (may_have_several_replicas(spec) && allows_several_nodes(view, spec)).then(|| {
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

/// Reports services that ran on different nodes before they were bound.
fn separated_services(view: &View, spec: &ServiceSpec, path: &str) -> Option<RiskFinding> {
    let copies = &view.volume_binding(path)?.copies;
    let (own, _) = copies.iter().find(|(_, copy)| copy.replicas.contains_key(&spec.name))?;
    let mut others = Vec::new();
    for (node, copy) in copies.iter().filter(|(node, _)| *node != own) {
        let services = copy.replicas.keys().filter_map(|name| view.service_by_name(name));
        let users = services.filter(|service| service.spec.is_bound_to_directory(path));
        others
            .extend(users.map(|service| format!("{} on node {}", service.spec.name, node_name(view, *node))));
    }
    let text = format!("it does not share the files in directory {path} with {}", short_list(others)?);
    let remedy = format!(
        "stop the services, merge the files on one node, and run `drover volume bind {path} NODE --from OTHER --force`"
    );
    Some(RiskFinding::new(Risk::SplitDirectory, text, remedy))
}

/// Reports a bound directory whose mount or label a change removes.
fn abandoned(view: &View, spec: &ServiceSpec, path: &str) -> Option<RiskFinding> {
    let copies = &view.volume_binding(path)?.copies;
    let (node, _) = copies.iter().find(|(_, copy)| copy.replicas.contains_key(&spec.name))?;
    let is_mounted = spec.mounts().any(|mount| Path::new(&mount.source).starts_with(path));
    let is_kept = directories(spec).iter().any(|kept| Path::new(path).starts_with(kept))
        || is_mounted && !allows_several_nodes(view, spec);
    (!is_kept).then(|| {
        let text = format!(
            "the replica may start without the data of directory {path} on node {}",
            node_name(view, *node)
        );
        RiskFinding::new(Risk::AbandonedData, text, "restore the former mounts and labels")
    })
}
