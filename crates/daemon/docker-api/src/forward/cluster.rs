//! Requests that concern all nodes: lists, events, and names of standalone containers.

use std::time::Duration;

use axum::body::{Body, BodyDataStream};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use engine_json::Event;
use futures_util::future::join_all;
use futures_util::stream::{self, BoxStream, StreamExt};
use http::response::Parts;
use http::{Method, Uri};
use http_body_util::BodyExt;
use model::{Node, NodeId, NodeState};
use serde_json::Value;
use store::View;

use super::lists::List;
use super::location::Location;
use super::{Forwarder, container_list};
use crate::request::Version;
use crate::respond;
use crate::{ApiError, Status};

/// The time after which a node is left out, in a LAN.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);
/// Events of the cluster, which every manager reports.
const CLUSTER_SCOPE: &str = "swarm";

/// A GET request, which can be sent to several nodes.
pub(super) struct GetRequest {
    uri: Uri,
    version: Option<Version>,
}

impl GetRequest {
    /// Returns the request if it has the method GET.
    pub fn of(request: &Request) -> Option<Self> {
        let version = request.extensions().get().copied();
        (request.method() == Method::GET).then(|| Self { uri: request.uri().clone(), version })
    }

    pub fn to_request(&self) -> Request {
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = self.uri.clone();
        if let Some(version) = self.version {
            request.extensions_mut().insert(version);
        }
        request
    }
}

impl Forwarder {
    /// Responds to a request for a list or events of all nodes. Returns `None` for others.
    pub(super) async fn ask_all_nodes(&self, request: &GetRequest) -> Option<Response> {
        let view = self.backend.control()?.view();
        match request.uri.path() {
            "/events" => Some(self.events(&view, request).await),
            "/containers/json" => {
                Some(self.list(&view, request, |lists, _| containers(lists, request)).await)
            }
            path => {
                let list = List::at(path)?;
                let merge = |lists: &[(String, Bytes)], warnings: &[String]| {
                    let lists =
                        lists.iter().map(|(node, body)| Ok((node.clone(), serde_json::from_slice(body)?)));
                    Ok(respond::ok(&list.merge(lists.collect::<Result<_, _>>()?, warnings)))
                };
                Some(self.list(&view, request, merge).await)
            }
        }
    }

    async fn list(
        &self,
        view: &View,
        request: &GetRequest,
        merge: impl FnOnce(&[(String, Bytes)], &[String]) -> Result<Response, serde_json::Error>,
    ) -> Response {
        let (mut lists, mut warnings) = (Vec::new(), Vec::new());
        for (node, result) in self.ask_nodes(view, request).await {
            match result {
                // An invalid request is refused by all nodes.
                Ok((parts, body)) if !parts.status.is_success() => {
                    return Response::from_parts(parts, Body::from(body));
                }
                Ok((_, body)) => lists.push((node, body)),
                Err(reason) => warnings.push(format!("node {node} is left out: {reason}")),
            }
        }
        for warning in &warnings {
            tracing::warn!("{warning}");
        }
        let mut response = match merge(&lists, &warnings) {
            Ok(response) => response,
            Err(error) => {
                return ApiError::internal(format!("the response of a node: {error}")).into_response();
            }
        };
        for warning in warnings {
            respond::add_warning(&mut response, &warning);
        }
        response
    }

    /// Asks all nodes that are up, and returns their responses by the names of the nodes.
    async fn ask_nodes(
        &self,
        view: &View,
        request: &GetRequest,
    ) -> Vec<(String, Result<(Parts, Bytes), ApiError>)> {
        let timeout = self.client.timeout(NODE_TIMEOUT);
        let asked = view.nodes().filter(|node| node.status.state != NodeState::Down).map(|node| async {
            let answer = async {
                let response = self.ask(node.id, request.to_request()).await?;
                let (parts, body) = response.into_parts();
                let body =
                    body.collect().await.map_err(|error| ApiError::internal(error.to_string()))?.to_bytes();
                Ok((parts, body))
            };
            let no_answer = || {
                Err(ApiError::new(Status::Unavailable, format!("no answer within {} s", timeout.as_secs())))
            };
            (node.name(), tokio::time::timeout(timeout, answer).await.unwrap_or_else(|_| no_answer()))
        });
        join_all(asked).await
    }

    /// Sends a request without a body to a node, which may be this one.
    pub(super) async fn ask(&self, node: NodeId, request: Request) -> Result<Response, ApiError> {
        if self.backend.membership().node == Some(node) {
            return Ok(crate::routes::dispatch(&self.router, request).await);
        }
        self.send(node, request).await
    }

    /// Finds the only container with a name on any node, or else with that id prefix. A change is refused if a node that does
    /// not answer could have another one.
    pub(super) async fn find_on_all_nodes(
        &self,
        view: &View,
        method: &Method,
        name: &str,
    ) -> Result<Option<Location>, ApiError> {
        let uri = format!("/containers/{name}/json").parse();
        let request =
            GetRequest { uri: uri.map_err(|_invalid| ApiError::bad_request("invalid name"))?, version: None };
        let answers = self.ask_nodes(view, &request).await;
        let silent = answers.iter().find(|(_, result)| result.is_err()).map(|(node, _)| node.clone());
        let (named, others): (Vec<_>, Vec<_>) = answers
            .into_iter()
            .filter_map(|(node, result)| {
                let (_, body) = result.ok().filter(|(parts, _)| parts.status.is_success())?;
                let container: Value = serde_json::from_slice(&body).ok()?;
                let has_name = container["Name"].as_str().and_then(|it| it.strip_prefix('/')) == Some(name);
                Some((node, container["Id"].as_str()?.to_owned(), has_name))
            })
            .partition(|(.., has_name)| *has_name);
        let mut found = if named.is_empty() { others } else { named };
        found.sort_unstable();
        match found.as_slice() {
            [] => Ok(None),
            [(node, container, _)] => {
                let is_id = name.len() >= format::SHORT_ID_LENGTH && container.starts_with(name);
                let is_change = !matches!(*method, Method::GET | Method::HEAD);
                if let Some(silent) = silent.filter(|_| is_change && !is_id) {
                    let message = format!(
                        "node {silent} does not answer, and may have another container {name}: use the id of the one \
                         on node {node}, {}",
                        format::short_id(container)
                    );
                    return Err(ApiError::new(Status::Unavailable, message));
                }
                let mut up = view.nodes().filter(|other| other.status.state != NodeState::Down);
                let node = up.find(|other| other.name() == *node).map(|node| node.id);
                Ok(node.map(|node| Location { node, container: container.clone() }))
            }
            several => {
                let list: Vec<String> = several
                    .iter()
                    .map(|(node, id, _)| format!("{node} ({})", format::short_id(id)))
                    .collect();
                let message =
                    format!("container {name} exists on several nodes: {}; use an id", list.join(", "));
                Err(ApiError::new(Status::Conflict, message))
            }
        }
    }

    /// Streams the events of all nodes that are up now, and of the cluster.
    async fn events(&self, view: &View, request: &GetRequest) -> Response {
        let own = self.backend.membership().node;
        let others = view.nodes().filter(|node| node.status.state != NodeState::Down && Some(node.id) != own);
        let timeout = self.client.timeout(NODE_TIMEOUT);
        let remote = async |node: &Node| {
            let answer = self.send(node.id, request.to_request());
            let response = tokio::time::timeout(timeout, answer).await.ok()?.ok()?;
            let is_success = response.status().is_success();
            is_success.then(|| events_of_node(response.into_body().into_data_stream(), false))
        };
        let remote = join_all(others.map(|node| remote(node))).await;
        let local = crate::routes::dispatch(&self.router, request.to_request()).await;
        if !local.status().is_success() {
            return local;
        }
        let (parts, body) = local.into_parts();
        let all = remote.into_iter().flatten().chain([events_of_node(body.into_data_stream(), true)]);
        let events = stream::select_all(all).map(Ok::<_, std::convert::Infallible>);
        Response::from_parts(parts, Body::from_stream(events))
    }
}

/// Merges lists of containers, as many as the request asks for.
fn containers(lists: &[(String, Bytes)], request: &GetRequest) -> Result<Response, serde_json::Error> {
    let query = request.uri.query().unwrap_or_default();
    let limit = query.split('&').find_map(|pair| pair.strip_prefix("limit=")?.parse().ok());
    let limit = limit.filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    Ok(respond::ok(&container_list::merge(lists, limit)?))
}

/// Splits a stream of events into complete lines, which can be mixed with those of other nodes.
fn events_of_node(body: BodyDataStream, is_own: bool) -> BoxStream<'static, Bytes> {
    let lines = stream::unfold((body, BytesMut::new()), |(mut body, mut buffer)| async move {
        loop {
            if let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
                return Some((buffer.split_to(end + 1).freeze(), (body, buffer)));
            }
            buffer.extend_from_slice(&body.next().await?.ok()?);
        }
    });
    // Every manager reports the events of the cluster.
    let is_of_node =
        |line: &Bytes| serde_json::from_slice::<Event>(line).is_ok_and(|event| event.scope != CLUSTER_SCOPE);
    lines.filter(move |line| std::future::ready(is_own || is_of_node(line))).boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn events_are_complete_lines_and_cluster_events_are_not_duplicated() {
        let text = "{\"scope\":\"local\",\"Action\":\"die\"}\n{\"scope\":\"swarm\"}\n";
        let body = || {
            let chunks = text.as_bytes().chunks(7).map(|chunk| Ok::<_, std::io::Error>(chunk.to_vec()));
            Body::from_stream(stream::iter(chunks.collect::<Vec<_>>())).into_data_stream()
        };

        let own: Vec<Bytes> = events_of_node(body(), true).collect().await;
        let other: Vec<Bytes> = events_of_node(body(), false).collect().await;

        assert_eq!(own.concat(), text.as_bytes());
        assert_eq!(other, [text.split_inclusive('\n').next().unwrap()]);
    }
}
