//! Which nodes have the sources of bind mounts. Only those may ask who may mount them.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::{HostPathQuery, NodePaths, NodePathsRequest, PathStatus};
use futures_util::future::join_all;
use model::{Availability, Grant, GrantKind, Node, NodeId, NodeState};
use stack_planner::eligible_nodes;
use store::View;

use super::route_table::Routes;
use crate::forward::node_client;
use crate::permission::Permission;
use crate::request::{App, Json, RouteResult};
use crate::{ApiError, respond};

/// The maximum number of paths in a request.
const PATHS_MAX: usize = 5000;

type Answers = BTreeMap<NodeId, BTreeMap<String, PathStatus>>;

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Inspect, "/drover/host-paths/node", of_node)
}

async fn of_node(app: App, Json(NodePathsRequest { paths }): Json<NodePathsRequest>) -> RouteResult {
    check_paths(&paths)?;
    Ok(respond::ok(&app.backend.host_paths(paths).await))
}

/// Returns `true` if the user may mount a path, at least read-only.
pub(super) fn may_read(app: &App, path: &str) -> bool {
    let Some(principal) = app.principal.as_ref().filter(|_| app.require_admin("mounts host paths").is_err())
    else {
        return true;
    };
    let Ok(view) = app.control().map(|control| control.view()) else { return false };
    let is_path =
        |grant: &str| grant.strip_suffix(Grant::READ_ONLY).unwrap_or(grant).trim_end_matches('/') == path;
    principal.find(&view).is_ok_and(|user| user.granted(GrantKind::Path).any(is_path))
}

/// Like [`ask_nodes`], for the paths that the user is granted. Without any, there are no answers.
pub(super) async fn ask_as_user(
    app: &App,
    mut queries: Vec<HostPathQuery>,
) -> Result<Vec<Vec<NodePaths>>, ApiError> {
    if let Some(principal) =
        app.principal.as_ref().filter(|_| app.require_admin("mounts host paths").is_err())
    {
        let view = app.control()?.view();
        let user = principal.find(&view)?;
        for query in &mut queries {
            query
                .paths
                .retain(|path| user.granted(GrantKind::Path).any(|it| it.trim_end_matches('/') == path));
        }
        if queries.iter().all(|query| query.paths.is_empty()) {
            return Ok(Vec::new());
        }
    }
    ask_nodes(app, &queries).await
}

/// Returns the answers of the eligible nodes to each query.
async fn ask_nodes(app: &App, queries: &[HostPathQuery]) -> Result<Vec<Vec<NodePaths>>, ApiError> {
    let view = app.control()?.linearizable_view().await?;
    let client = &node_client(app.backend.clone());
    let mut calls = Vec::new();
    for (node, paths) in paths_by_node(&view, queries) {
        calls.push(async move {
            let mut statuses = BTreeMap::new();
            for paths in Vec::from_iter(paths).chunks(PATHS_MAX) {
                // The paths of a node that does not answer are unknown.
                statuses.extend(client.host_paths(node, paths.to_vec()).await.unwrap_or_default());
            }
            (node, statuses)
        });
    }
    let answers = Answers::from_iter(join_all(calls).await);
    Ok(queries.iter().map(|query| result(&view, query, &answers)).collect())
}

fn check_paths(paths: &[String]) -> Result<(), ApiError> {
    if paths.len() > PATHS_MAX {
        return Err(ApiError::bad_request(format!("a request can name at most {PATHS_MAX} host paths")));
    }
    match paths.iter().find(|path| !path.starts_with('/')) {
        Some(path) => Err(ApiError::bad_request(format!("the host path {path:?} is not absolute"))),
        None => Ok(()),
    }
}

fn paths_by_node(view: &View, queries: &[HostPathQuery]) -> BTreeMap<NodeId, BTreeSet<String>> {
    let mut paths: BTreeMap<NodeId, BTreeSet<String>> = BTreeMap::new();
    for query in queries {
        for node in eligible_nodes(view, query.placement.as_ref())
            .into_iter()
            .filter(|node| node.status.state != NodeState::Down)
        {
            paths.entry(node.id).or_default().extend(query.paths.iter().cloned());
        }
    }
    paths
}

fn result(view: &View, query: &HostPathQuery, answers: &Answers) -> Vec<NodePaths> {
    let describe = |node: &Node| {
        let status = |path: &str| answers.get(&node.id)?.get(path).cloned();
        NodePaths {
            node: node.name(),
            node_id: node.id.to_string(),
            available: node.status.state == NodeState::Ready
                && node.spec.availability == Availability::Active,
            paths: query.paths.iter().map(|path| (path.clone(), status(path).unwrap_or_default())).collect(),
        }
    };
    eligible_nodes(view, query.placement.as_ref()).into_iter().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eligible_node_that_is_down_has_unknown_paths() {
        let view = testkit::notation::parse("node a | node b down");
        let placement =
            engine_json::Placement { constraints: vec!["node.hostname!=a".into()], ..Default::default() };
        let query = HostPathQuery { placement: Some(placement), paths: vec!["/data".into()] };

        let nodes = result(&view, &query, &Answers::new());

        assert_eq!(
            (nodes.len(), nodes[0].available, nodes[0].paths["/data"].clone()),
            (1, false, PathStatus::default())
        );
        assert!(paths_by_node(&view, &[query]).is_empty());
    }

    #[test]
    fn paths_above_the_limit_are_refused() {
        let paths = vec!["/data".to_owned(); PATHS_MAX + 1];

        assert!(check_paths(&paths[1..]).is_ok() && check_paths(&paths).is_err());
    }
}
