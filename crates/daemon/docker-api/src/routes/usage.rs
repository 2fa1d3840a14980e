//! The routes for the resource usage of nodes and tasks, now and in the last hour.

use std::collections::BTreeSet;

use control::find;
use engine_json::extension::{LoadQuery, ObjectKind, ResponseQuery, SeriesSubject, UsageQuery, UsageReport};
use futures_util::StreamExt;
use model::{NodeId, NodeState};
use node_client::USAGE_TIMEOUT;
use store::View;

use super::route_table::Routes;
use crate::ApiError;
use crate::forward::find_task;
use crate::permission::{Content, Permission};
use crate::request::{App, Json, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Shared), "/drover/usage", cluster_usage)
        .get(Permission::Read(Content::Shared), "/drover/usage/node", node_usage)
        .post(Permission::Inspect, "/drover/load", load)
        // Probes bypass the restrictions of routes.
        .post(Permission::Inspect, "/drover/responses/node", node_responses)
}

/// Responds with what the proxy of this node has received from each version of some services.
async fn node_responses(app: App, Json(query): Json<ResponseQuery>) -> RouteResult {
    let report = app.backend.responses(query).await;
    let report = report.map_err(|error| ApiError::internal(format!("query the ingress proxy: {error}")))?;
    Ok(respond::ok(&report))
}

/// Streams the load of services on this node, for the autoscaler.
async fn load(app: App, Json(query): Json<LoadQuery>) -> RouteResult {
    let lines = app
        .backend
        .watch_load(query)
        .map(|report| (serde_json::to_string(&report).expect("the keys of a report are text") + "\n").into());
    Ok(respond::stream("application/x-ndjson", lines))
}

/// Responds with the usage of this node, with past usage of the node, or of one task or service.
async fn node_usage(app: App, query: Query) -> RouteResult {
    let series_of = match query.text("series") {
        "" => None,
        "node" => Some(SeriesSubject::Node),
        "task" => Some(SeriesSubject::Task(query.text("id").to_owned())),
        "service" => {
            let (id, name) = (query.text("id").to_owned(), query.text("name").to_owned());
            Some(SeriesSubject::Service { id, name })
        }
        other => return Err(ApiError::bad_request(format!("invalid value for series: {other:?}"))),
    };
    Ok(respond::ok(&app.backend.usage(UsageQuery { series_of }).await))
}

/// What a client has asked for: the nodes to ask, the subject of past usage, and the tasks to return.
struct Selection {
    nodes: Vec<NodeId>,
    series_of: Option<SeriesSubject>,
    /// `None` means all.
    tasks: Option<BTreeSet<String>>,
}

/// Responds with the usage of all nodes, or of those that matter for one `node`, `service` or `task`.
async fn cluster_usage(app: App, query: Query) -> RouteResult {
    let view = app.control()?.view();
    let selection = select(&view, &query)?;
    let query = UsageQuery { series_of: selection.series_of };
    // This node is asked directly, which needs no session of its agent.
    let own = app.backend.membership().node.filter(|own| selection.nodes.contains(own));
    let others: Vec<NodeId> = selection.nodes.iter().copied().filter(|node| Some(*node) != own).collect();
    let own_report = async {
        Some((own?, Ok(tokio::time::timeout(USAGE_TIMEOUT, app.backend.usage(query.clone())).await.ok()?)))
    };
    let (own_report, mut reports) = tokio::join!(own_report, app.nodes.usage(&others, &query));
    reports.extend(own_report);
    let mut merged = UsageReport::default();
    for node in selection.nodes {
        let mut report = reports.remove(&node).and_then(Result::ok).unwrap_or_else(|| {
            let name = view.node(node).map_or_else(|| node.to_string(), |node| node.name());
            UsageReport { missing_nodes: vec![name], ..UsageReport::default() }
        });
        if let Some(tasks) = &selection.tasks {
            report.objects.retain(|object| object.kind == ObjectKind::Node || tasks.contains(&object.id));
        }
        merged.merge(report);
    }
    Ok(respond::ok(&merged))
}

fn select(view: &View, query: &Query) -> Result<Selection, ApiError> {
    let is_up = |node: &&std::sync::Arc<model::Node>| node.status.state != NodeState::Down;
    let all_nodes = || view.nodes().filter(is_up).map(|node| node.id).collect();
    if !query.text("node").is_empty() {
        let node = find::node(view, query.text("node"))?;
        return Ok(Selection { nodes: vec![node.id], series_of: Some(SeriesSubject::Node), tasks: None });
    }
    if !query.text("service").is_empty() {
        let service = find::service(view, query.text("service"))?;
        let name = service.spec.name.clone();
        let tasks = view.tasks_of_service(service.id).map(|task| task.id.to_string());
        // Every node serves the published ports.
        return Ok(Selection {
            nodes: all_nodes(),
            series_of: Some(SeriesSubject::Service { id: service.id.to_string(), name }),
            tasks: Some(tasks.collect()),
        });
    }
    if !query.text("task").is_empty() {
        let name = query.text("task");
        let task =
            find_task(view, name).ok_or_else(|| ApiError::not_found(format!("task {name} not found")))?;
        let id = task.id.to_string();
        return Ok(Selection {
            nodes: task.node.into_iter().collect(),
            series_of: Some(SeriesSubject::Task(id.clone())),
            tasks: Some([id].into()),
        });
    }
    Ok(Selection { nodes: all_nodes(), series_of: None, tasks: None })
}
