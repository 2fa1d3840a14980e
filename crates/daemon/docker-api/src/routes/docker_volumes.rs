//! The warning about a new volume beside a volume of Docker with the same name, whose data its user may expect.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use model::{DockerPath, Node, ServiceSpec};
use node_client::NodeClient;
use store::View;

use crate::request::App;

/// The time for all answers, which delays the write.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The number of nodes that are asked at a time.
const CONCURRENT_CALLS: usize = 64;

/// Returns the warnings about a spec, given the view before its write. Only administrators learn of the files of hosts.
pub(super) async fn warnings(app: &App, view: &View, spec: &ServiceSpec) -> Vec<String> {
    let names = new_volumes(view, spec);
    if names.is_empty() || app.principal.is_some() {
        return Vec::new();
    }
    let mut calls = Vec::new();
    for node in view.nodes().filter(|node| view.is_node_up(node.id)) {
        calls.push(warnings_of_node(&app.nodes, node, &names));
    }
    let deadline = tokio::time::sleep(app.nodes.timeout(TIMEOUT));
    let answers = stream::iter(calls).buffer_unordered(CONCURRENT_CALLS).take_until(deadline);
    let mut warnings = answers.concat().await;
    warnings.sort();
    warnings
}

/// Returns the local volumes that a spec adds to its service, and that no node has.
fn new_volumes<'a>(view: &View, spec: &'a ServiceSpec) -> BTreeSet<&'a str> {
    let current = view.service_by_name(&spec.name).map(|service| service.requested_spec());
    let is_new = |name: &&str| {
        current.is_none_or(|current| current.mounts().all(|mount| mount.source != *name))
            && view.volume_binding(name).is_none()
            && view.nodes().all(|node| node.volume(name).is_none())
    };
    let local = spec.mounts().filter(|mount| mount.is_local_volume() && mount.project_source().is_none());
    local.map(|mount| mount.source.as_str()).filter(is_new).collect()
}

async fn warnings_of_node(nodes: &NodeClient, node: &Node, names: &BTreeSet<&str>) -> Vec<String> {
    // A stopped or removed dockerd leaves its volumes behind.
    let root = nodes.dockerd(node.id).await.map_or(DockerPath::ROOT.to_owned(), |dockerd| dockerd.data_root);
    let path = |name: &str| format!("{root}/volumes/{name}/_data");
    let paths = names.iter().map(|name| path(name)).collect();
    let found = nodes.host_paths(node.id, paths).await.unwrap_or_default();
    let with_data = names.iter().filter(|name| found.get(&path(name)).is_some_and(|it| it.has_content));
    let warning = |name| {
        format!(
            "volume {name} starts empty, but Docker has data under that name on node {}: to use that data, remove the \
             service and the new volume, and run `drover volume import`; see docs/start/from-compose.md",
            node.name()
        )
    };
    with_data.map(warning).collect()
}
