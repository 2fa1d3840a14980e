//! The route for the resource usage of nodes and tasks, now and in the last hour.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use control::find;
use extension_json::{ObjectKind, UsageReport};
use futures_util::future::join_all;
use http_body_util::BodyExt;
use model::{NodeId, NodeState};
use node_metrics::{SeriesSubject, UsageQuery};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use store::View;

use super::route_table::Routes;
use crate::ApiError;
use crate::forward::find_task;
use crate::permission::{Content, Permission};
use crate::request::{App, Query, RouteResult};
use crate::respond;

/// The time after which a node is left out.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn routes() -> Routes {
    Routes::default().get(Permission::Read(Content::Shared), "/drover/usage", cluster_usage).get(
        Permission::Read(Content::Shared),
        "/drover/usage/node",
        node_usage,
    )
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

/// What a client has asked for: the nodes to ask, their query, and the tasks to return.
struct Selection {
    nodes: Vec<NodeId>,
    query: String,
    /// `None` means all.
    tasks: Option<BTreeSet<String>>,
}

/// Responds with the usage of all nodes, or of those that matter for one `node`, `service` or `task`.
async fn cluster_usage(app: App, query: Query) -> RouteResult {
    let view = app.control()?.view();
    let selection = select(&view, &query)?;
    let reports = selection.nodes.iter().map(|node| async {
        let answer = tokio::time::timeout(NODE_TIMEOUT, ask(&app, *node, &selection.query)).await;
        match answer {
            Ok(Ok(report)) => report,
            Ok(Err(_)) | Err(_) => {
                let name = view.node(*node).map_or_else(|| node.to_string(), |node| node.name());
                UsageReport { missing_nodes: vec![name], ..UsageReport::default() }
            }
        }
    });
    let mut merged = UsageReport::default();
    for mut report in join_all(reports).await {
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
        return Ok(Selection { nodes: vec![node.id], query: "?series=node".into(), tasks: None });
    }
    if !query.text("service").is_empty() {
        let service = find::service(view, query.text("service"))?;
        let name = utf8_percent_encode(&service.spec.name, NON_ALPHANUMERIC);
        let tasks = view.tasks_of_service(service.id).map(|task| task.id.to_string());
        // Every node serves the published ports.
        return Ok(Selection {
            nodes: all_nodes(),
            query: format!("?series=service&id={}&name={name}", service.id),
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
            query: format!("?series=task&id={id}"),
            tasks: Some([id].into()),
        });
    }
    Ok(Selection { nodes: all_nodes(), query: String::new(), tasks: None })
}

/// Returns the report of a node, which may be this one.
async fn ask(app: &App, node: NodeId, query: &str) -> Result<UsageReport, ApiError> {
    let uri = format!("/drover/usage/node{query}").parse();
    let uri = uri.map_err(|_invalid| ApiError::internal("invalid query"))?;
    if app.backend.membership().node == Some(node) {
        let query = Query::from_uri(&uri)?;
        let response = node_usage(app.clone(), query).await?;
        return decode(response.into_body()).await;
    }
    let mut request = Request::new(Body::empty());
    *request.uri_mut() = uri;
    let response = app.nodes.send(node, request).await?;
    if !response.status().is_success() {
        return Err(ApiError::internal(format!("the node responded with {}", response.status())));
    }
    decode(Body::new(response.into_body())).await
}

async fn decode(body: Body) -> Result<UsageReport, ApiError> {
    let body = body.collect().await.map_err(|error| ApiError::internal(error.to_string()))?.to_bytes();
    serde_json::from_slice(&body)
        .map_err(|error| ApiError::internal(format!("the response of a node: {error}")))
}
