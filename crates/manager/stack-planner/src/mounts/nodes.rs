//! The nodes that are asked for the sources of bind mounts.

use std::collections::BTreeSet;
use std::path::PathBuf;

use engine_json::{HostPathQuery, NodePaths, ProjectMount};
use model::{Constraint, Node, Placement};
use store::View;

use super::decision::{Decided, Decision};
use super::facts::Facts;
use super::record;
use crate::services::ServiceChange;

/// Returns the query of all nodes for the paths of the project, followed by one for each absolute host path.
pub(super) fn queries(
    facts: &Facts,
    decisions: &[Decided],
    host_paths: &[ProjectMount],
    changes: &[ServiceChange<'_>],
) -> Vec<HostPathQuery> {
    let mut queries = vec![HostPathQuery { placement: None, paths: project_paths(facts, decisions) }];
    for mount in host_paths {
        let service = changes.iter().find(|change| change.spec.name == mount.service);
        let placement = service.and_then(|service| service.spec.task_template.placement.clone());
        queries.push(HostPathQuery { placement, paths: vec![mount.source.display().to_string()] });
    }
    queries
}

/// Returns the host paths of the mounts, and the paths at which a node may have data that the mounts do not get.
fn project_paths(facts: &Facts, decisions: &[Decided]) -> Vec<String> {
    let (recorded, mut paths) = (record::paths(facts), BTreeSet::new());
    for (source, decision) in decisions {
        if let Decision::HostPath(path) | Decision::Volume(path) = decision {
            paths.insert(path.clone());
        }
        paths.insert(source.mount.source.clone());
        paths.extend(record::host_path(facts, &recorded, source));
    }
    if !decisions.is_empty() {
        paths.extend(facts.project.paths.iter().map(|it| PathBuf::from(&it.location)));
    }
    paths.iter().filter(|path| path.is_absolute()).map(|path| path.display().to_string()).collect()
}

/// Returns `None` without nodes.
pub(super) fn node_names<'n>(nodes: impl Iterator<Item = &'n NodePaths>) -> Option<String> {
    let mut names: Vec<String> = nodes.map(|node| node.node.clone()).collect();
    names.sort();
    (!names.is_empty()).then(|| format::abridged(names).join(", "))
}

/// Returns the nodes that match the constraints and platforms. An invalid constraint matches none.
pub fn eligible_nodes<'a>(view: &'a View, placement: Option<&engine_json::Placement>) -> Vec<&'a Node> {
    let placement = Placement::from(placement.cloned().unwrap_or_default());
    let constraints: Result<Vec<Constraint>, _> =
        placement.constraints.iter().map(|text| text.parse()).collect();
    let Ok(constraints) = constraints else { return Vec::new() };
    let has_platform = |node: &Node| {
        let description = node.description.as_ref().filter(|_| !placement.platforms.is_empty());
        description.is_none_or(|it| placement.platforms.iter().any(|platform| platform.runs_on(&it.platform)))
    };
    let nodes = view.nodes().map(|node| &**node);
    nodes.filter(|node| has_platform(node) && constraints.iter().all(|it| it.matches(node))).collect()
}
