//! The nodes that are asked for the sources of bind mounts.

use engine_json::{HostPathQuery, ProjectMount};
use model::{Constraint, Node, Placement};
use store::View;

use super::facts::Facts;
use super::record;
use crate::services::ServiceChange;

/// Returns the query of all nodes for the paths of the project, followed by one for each absolute host path.
pub(super) fn queries(
    facts: &Facts,
    host_paths: &[ProjectMount],
    changes: &[ServiceChange<'_>],
) -> Vec<HostPathQuery> {
    let of_project =
        if facts.sources.is_empty() { Vec::new() } else { Vec::from_iter(record::possible_paths(facts)) };
    let mut queries = vec![HostPathQuery { placement: None, paths: of_project }];
    for mount in host_paths {
        let service = changes.iter().find(|change| change.spec.name == mount.service);
        let placement = service.and_then(|service| service.spec.task_template.placement.clone());
        queries.push(HostPathQuery { placement, paths: vec![mount.source.display().to_string()] });
    }
    queries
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
