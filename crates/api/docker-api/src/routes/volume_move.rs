//! Moving a volume to another node of the cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::{Request, State};
use container_json::Summary;
use control::{Control, find};
use engine_json::{ErrorBody, Filters};
use http::{Method, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use model::{Node, NodeId, TaskId, UserRole};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use store::View;

use super::route_roles::Routes;
use crate::error::{ApiError, Status};
use crate::forward::NodeClient;
use crate::request::{App, Name, Query, RouteResult};
use crate::respond;

/// The label of containers that belong to tasks.
const TASK_LABEL: &str = "com.docker.swarm.task.id";
/// The time for which tasks that are being stopped are waited for: twelve times Docker's grace period.
const STOP_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time within which the nodes report the change.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn routes() -> Routes {
    Routes::default().post(UserRole::Admin, "/drover/volumes/{name}/move", move_volume)
}

async fn move_volume(State(app): State<App>, Name(name): Name, query: Query) -> RouteResult {
    let control = app.control()?;
    let view = control.linearizable_view().await?;
    let target = find::node(&view, query.text("node"))?;
    let source = find_source(&view, &name, query.text("from"), target)?;
    if source.id == target.id {
        return Ok(respond::empty());
    }
    let volume = Volume { client: NodeClient::new(app.backend.clone()), name: name.clone() };
    if volume.exists(target.id).await? {
        let message = format!("node {} already has a volume {name}: remove it there first", target.name());
        return Err(ApiError::new(Status::Conflict, message));
    }
    volume.wait_until_unused(source, &control).await?;
    let (source, target) = (Arc::clone(source), Arc::clone(target));
    let (source_id, target_id) = (source.id, target.id);
    // It is completed even if the client disconnects, since two nodes would have the volume otherwise.
    let moved = tokio::spawn(async move { volume.transfer(&source, &target).await });
    moved.await.map_err(|error| ApiError::internal(error.to_string()))??;
    let is_reported = |view: &View| {
        let has_volume = |node: NodeId| view.node(node).is_some_and(|node| node.has_volume(&name));
        has_volume(target_id) && !has_volume(source_id)
    };
    let mut views = control.proposer().views();
    let _unreported = tokio::time::timeout(REPORT_TIMEOUT, views.wait_for(is_reported)).await;
    Ok(respond::empty())
}

/// What has become of the original after a request to remove it.
#[derive(Debug, PartialEq, Eq)]
enum Original {
    Removed,
    Kept,
    /// The response was lost, or the removal has failed halfway.
    Unknown,
}

impl Original {
    /// Only an explicit refusal says that the original is complete.
    fn after(removal: &Result<(), ApiError>) -> Self {
        match removal.as_ref().map_err(|error| error.status) {
            Ok(()) | Err(Status::NotFound) => Self::Removed,
            Err(Status::Conflict) => Self::Kept,
            Err(_) => Self::Unknown,
        }
    }
}

/// Returns the node that has the volume. If there are several, the user has to choose.
fn find_source<'a>(
    view: &'a View,
    volume: &str,
    from: &str,
    target: &Node,
) -> Result<&'a Arc<Node>, ApiError> {
    if !from.is_empty() {
        return Ok(find::node(view, from)?);
    }
    let owners = || view.nodes().filter(|node| node.has_volume(volume));
    let is_current = |node: &&Arc<Node>| !owners().any(|other| node.has_rejoined_as(other));
    let nodes: Vec<&Arc<Node>> = owners().filter(is_current).collect();
    match nodes.as_slice() {
        [] => Err(ApiError::not_found(format!("get {volume}: no such volume"))),
        [node] => Ok(node),
        several => {
            let names: BTreeSet<String> =
                several.iter().filter(|node| node.id != target.id).map(|node| node.name()).collect();
            let names = names.into_iter().collect::<Vec<_>>().join(", ");
            let message = format!("several nodes have a volume {volume}: choose one of {names} with --from");
            Err(ApiError::new(Status::Conflict, message))
        }
    }
}

/// A volume, through the Engine APIs of its nodes.
struct Volume {
    client: NodeClient,
    name: String,
}

impl Volume {
    /// Copies the volume, and removes the original. At any time, a node has a complete one.
    async fn transfer(&self, source: &Node, target: &Node) -> Result<(), ApiError> {
        // A node removes an incomplete copy itself.
        self.copy(source.id, target.id).await?;
        if !self.containers(target.id).await?.is_empty() {
            let (name, source, target) = (&self.name, source.name(), target.name());
            let message = format!(
                "a container on node {target} has used volume {name} before its copy was complete: the original on \
                 node {source} was kept; remove the copy, and try again"
            );
            return Err(ApiError::new(Status::Conflict, message));
        }
        let removal = self.remove(source.id).await;
        match Original::after(&removal) {
            Original::Removed => Ok(()),
            Original::Kept => {
                if let Err(error) = self.remove(target.id).await {
                    tracing::warn!(%error, volume = self.name, "cannot remove a copy");
                }
                removal
            }
            Original::Unknown => removal.map_err(|error| {
                let (source, target) = (source.name(), target.name());
                let reason = error.message;
                let message = format!(
                    "volume {} was copied to node {target}, but may still be on node {source}: {reason}",
                    self.name
                );
                ApiError::new(error.status, message)
            }),
        }
    }

    async fn containers(&self, node: NodeId) -> Result<Vec<Summary>, ApiError> {
        let mut filters = Filters::default();
        filters.add("volume", self.name.clone());
        let path = format!("/containers/json?all=true&filters={}", encode(&filters.to_json()));
        self.read(node, &path).await
    }

    /// Waits for tasks that are being stopped, and removes their containers. Fails if others use the volume.
    async fn wait_until_unused(&self, node: &Node, control: &Control) -> Result<(), ApiError> {
        let deadline = Instant::now() + STOP_TIMEOUT;
        let stopped = loop {
            let containers = self.containers(node.id).await?;
            let (stopped, users): (Vec<_>, Vec<_>) = containers
                .into_iter()
                .partition(|container| task_of(container).is_some() && container.state != "running");
            if users.is_empty() {
                break stopped;
            }
            let view = control.view();
            let is_stopping = |container: &Summary| {
                task_of(container).is_some_and(|task| view.task(task).is_none_or(|task| !task.is_live()))
            };
            if users.iter().all(is_stopping) && Instant::now() < deadline {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            let names = users.iter().filter_map(|container| container.names.first());
            let names: Vec<&str> = names.map(|name| name.trim_start_matches('/')).collect();
            let message = format!(
                "volume {} is in use on node {} by {}: stop these first; `service scale NAME=0` stops a service",
                self.name,
                node.name(),
                names.join(", ")
            );
            return Err(ApiError::new(Status::Conflict, message));
        };
        for container in stopped {
            let path = format!("/containers/{}", container.id);
            match self.send(node.id, Method::DELETE, &path, Body::empty()).await {
                // The node has removed it meanwhile.
                Err(error) if error.status != Status::NotFound => return Err(error),
                Ok(_) | Err(_) => {}
            }
        }
        Ok(())
    }

    async fn exists(&self, node: NodeId) -> Result<bool, ApiError> {
        match self.send(node, Method::GET, &self.path(), Body::empty()).await {
            Ok(_) => Ok(true),
            Err(error) if error.status == Status::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn copy(&self, source: NodeId, target: NodeId) -> Result<(), ApiError> {
        let path = format!("/drover{}", self.path());
        let archive = self.send(source, Method::GET, &format!("{path}/export"), Body::empty()).await?;
        let archive = Body::new(archive.into_body());
        self.send(target, Method::POST, &format!("{path}/import"), archive).await.map(drop)
    }

    async fn remove(&self, node: NodeId) -> Result<(), ApiError> {
        self.send(node, Method::DELETE, &self.path(), Body::empty()).await.map(drop)
    }

    fn path(&self) -> String {
        format!("/volumes/{}", encode(&self.name))
    }

    async fn read<T: DeserializeOwned>(&self, node: NodeId, path: &str) -> Result<T, ApiError> {
        let response = self.send(node, Method::GET, path, Body::empty()).await?;
        let body =
            response.into_body().collect().await.map_err(|error| ApiError::internal(error.to_string()))?;
        serde_json::from_slice(&body.to_bytes()).map_err(|error| ApiError::internal(error.to_string()))
    }

    /// Sends a request to a node, and returns its response if it is no error.
    async fn send(
        &self,
        node: NodeId,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Response<Incoming>, ApiError> {
        let mut request = Request::new(body);
        *request.method_mut() = method;
        *request.uri_mut() = path.parse().map_err(|_invalid| ApiError::bad_request("invalid path"))?;
        let response = self.client.send(node, request).await?;
        let status = match response.status().as_u16() {
            404 => Status::NotFound,
            409 => Status::Conflict,
            400..=499 => Status::BadRequest,
            500.. => Status::Internal,
            _ => return Ok(response),
        };
        let body = response.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
        let message = serde_json::from_slice::<ErrorBody>(&body).map(|body| body.message).unwrap_or_default();
        Err(ApiError::new(status, message))
    }
}

/// Returns the task to which a container belongs.
fn task_of(container: &Summary) -> Option<TaskId> {
    container.labels.get(TASK_LABEL)?.parse().ok()
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_says_that_the_original_was_kept() {
        let after = |status| Original::after(&Err(ApiError::new(status, "")));

        assert_eq!(Original::after(&Ok(())), Original::Removed);
        assert_eq!(after(Status::NotFound), Original::Removed);
        assert_eq!(after(Status::Conflict), Original::Kept);
        for lost in [Status::Unavailable, Status::Internal, Status::BadRequest] {
            assert_eq!(after(lost), Original::Unknown, "{lost:?}");
        }
    }
}
