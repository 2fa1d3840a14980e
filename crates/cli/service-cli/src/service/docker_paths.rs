//! The warnings about mounts of `/var/lib/docker` on nodes that keep the files of Docker there.

use std::collections::BTreeMap;
use std::path::Path;

use client::{Context, Route};
use engine_json::{HostPathQuery, HostPaths, HostPathsRequest, NodePaths, ServiceSpec};

/// Prints the warnings of the eligible nodes. A failed request, as to an older daemon, is ignored.
pub(crate) async fn warn(context: &mut Context, spec: &ServiceSpec) {
    let mounts = spec.task_template.container_spec.iter().flat_map(|container| &container.mounts);
    let paths: Vec<String> = mounts
        .filter(|mount| Path::new(&mount.source).starts_with("/var/lib/docker"))
        .map(|mount| mount.source.clone())
        .collect();
    if paths.is_empty() {
        return;
    }
    let queries = vec![HostPathQuery { placement: spec.task_template.placement.clone(), paths }];
    let response: Option<HostPaths> =
        context.engine.post(Route::new("/drover/host-paths"), &HostPathsRequest { queries }).await.ok();
    let Some(response) = response else { return };
    for line in response.results.iter().flat_map(|nodes| warnings(nodes)) {
        context.console.write_error_line(&format::escape::line(&line));
    }
}

fn warnings(nodes: &[NodePaths]) -> Vec<String> {
    let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for node in nodes {
        for warning in node.paths.values().filter_map(|status| status.warning.as_deref()) {
            names.entry(warning).or_default().push(&node.node);
        }
    }
    names.iter().map(|(warning, names)| format!("WARNING: on {}, {warning}", names.join(", "))).collect()
}

#[cfg(test)]
mod tests {
    use engine_json::PathStatus;

    use super::*;

    #[test]
    fn nodes_with_the_same_warning_share_a_line() {
        let nodes = [("a", Some("text")), ("b", None), ("c", Some("text"))].map(|(name, warning)| {
            let status = PathStatus { warning: warning.map(String::from), ..PathStatus::default() };
            let paths = [("/var/lib/docker".into(), status)].into();
            NodePaths { node: name.into(), node_id: name.into(), available: true, paths }
        });

        assert_eq!(warnings(&nodes), ["WARNING: on a, c, text"]);
    }
}
