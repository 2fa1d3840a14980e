//! The absolute paths of a stack whose files, or the directory itself, only one node has. They are bound before the first task,
//! which would otherwise start on any node, and might never write the file that binds it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use engine_json::{NodePaths, PathKind, PathStorage, ProjectMount};
use model::FormatVersion;
use store::View;

use super::facts::{is_single, lacks, mounts_of, status};
use crate::services::ServiceChange;

/// Returns the id of the node for each such path. Each mount comes with the nodes that its service may run on.
pub(super) fn first_bindings<'a>(
    view: &View,
    mounts: impl Iterator<Item = (&'a ProjectMount, &'a Vec<NodePaths>)>,
    changes: &[ServiceChange<'_>],
) -> BTreeMap<String, String> {
    let written = mounts.filter(|(mount, _)| !mount.is_read_only);
    let found = Vec::from_iter(written.map(|(mount, nodes)| (mount, only_owner(&mount.source, nodes))));
    let mut owners: BTreeMap<&str, BTreeSet<Option<&String>>> = BTreeMap::new();
    for &(mount, owner) in &found {
        let Some(path) = mount.source.to_str().map(|path| path.trim_end_matches('/')) else { continue };
        let change = changes.iter().find(|change| change.spec.name == mount.service);
        // A replica could never start if its directories were bound to different nodes.
        let of_service = found.iter().filter(|(other, _)| other.service == mount.service);
        let is_unanimous = of_service.filter_map(|(_, other)| *other).all(|other| Some(other) == owner);
        let owner = owner.filter(|id| is_unanimous && change.is_some_and(|it| can_bind(view, it, id)));
        owners.entry(path).or_default().insert(owner);
    }
    owners.retain(|path, nodes| {
        let is_data = model::is_host_directory(path) && !model::is_system_path(path);
        // Services with different constraints use the same path for different data.
        is_data
            && nodes.len() == 1
            && view.volume_binding(path).is_none()
            && view.format() >= FormatVersion::V7
    });
    owners
        .into_iter()
        .filter_map(|(path, mut nodes)| Some((path.to_owned(), nodes.pop_first()??.clone())))
        .collect()
}

/// Returns `true` for a single replica that may be bound, and neither runs on another node nor has data there.
fn can_bind(view: &View, change: &ServiceChange<'_>, node_id: &str) -> bool {
    let tasks = view
        .service_by_name(&change.spec.name)
        .into_iter()
        .flat_map(|service| view.tasks_of_service(service.id));
    let nodes =
        tasks.filter(|task| task.running_since.is_some() && task.is_live()).filter_map(|task| task.node);
    let bindings = mounts_of(&change.spec).filter_map(|mount| view.volume_binding(&mount.source));
    let mut nodes = nodes.chain(bindings.flat_map(|binding| binding.copies.keys().copied()));
    is_single(&change.spec)
        && !change.spec.labels.contains_key(label::FENCING_TIMEOUT.name)
        && nodes.all(|node| node.to_string() == node_id)
}

/// Returns the only node with files in a local directory, or else the only one that has the directory while others lack it.
fn only_owner<'a>(path: &Path, nodes: &'a [NodePaths]) -> Option<&'a String> {
    let mut owners =
        Vec::from_iter(nodes.iter().filter(|node| status(node, path).kind == PathKind::Directory));
    if owners.iter().any(|node| status(node, path).storage != PathStorage::Local) {
        return None;
    }
    if owners.iter().any(|node| status(node, path).has_content) {
        owners.retain(|node| status(node, path).has_content);
    } else if !nodes.iter().any(|node| lacks(node, path)) {
        return None;
    }
    match owners[..] {
        [owner] => Some(&owner.node_id),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use engine_json::PathStatus;

    use super::*;

    #[test]
    fn path_is_bound_if_one_node_alone_has_its_files_or_the_directory() {
        let node = |(id, state): (usize, &str)| {
            let status = PathStatus {
                kind: if state == "missing" { PathKind::Missing } else { PathKind::Directory },
                storage: if state == "nfs" { PathStorage::Network } else { PathStorage::Local },
                has_content: matches!(state, "files" | "nfs"),
                ..PathStatus::default()
            };
            NodePaths {
                node: String::new(),
                node_id: id.to_string(),
                available: true,
                paths: [("/up".into(), status)].into(),
            }
        };
        for (states, expected) in [
            ("empty files missing", Some("1")),
            ("missing empty", Some("1")),
            ("files", Some("0")),
            ("empty", None),
            ("files files", None),
            ("empty empty missing", None),
            ("nfs missing", None),
        ] {
            let nodes = Vec::from_iter(states.split(' ').enumerate().map(node));

            assert_eq!(only_owner(Path::new("/up"), &nodes).map(String::as_str), expected, "{states}");
        }
    }
}
