//! Requests for containers of tasks on other nodes, which a manager forwards to them.
//!
//! With [`Access::Full`], only tasks are found in this way, since their names and ids are unique in the cluster. A
//! standalone container is known on its own node alone: scripts remove and create containers by name, and must not reach
//! those of other nodes. [`Access::Cluster`] covers these too.

mod audit;
mod build;
mod cluster;
mod container_list;
mod image_prune;
mod lists;
mod location;

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use engine::ErrorKind;
use engine_json::container::ExecCreated;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use model::NodeId;
use node_client::NodeClient;

use crate::access::Access;
use crate::backend::{Backend, ContainerEngine};
use crate::hijack::{UpgradeTask, relay};
use crate::request::{Query, Version};
use crate::{ApiError, Status};
use cluster::GetRequest;
pub(crate) use location::find_task;
use location::{Location, find_container, is_short_prefix};

/// The maximum number of exec processes whose node is remembered. Clients use them right after their creation.
const EXECS_MAX: usize = 10_000;

/// Forwards requests to the nodes of their containers.
#[derive(Clone)]
pub(crate) struct Forwarder {
    backend: Arc<dyn Backend>,
    engine: Arc<dyn ContainerEngine>,
    client: NodeClient,
    execs: Arc<Mutex<ExecNodes>>,
    access: Access,
    /// The routes of this host.
    router: Router,
}

/// The nodes of exec processes, by their ids.
#[derive(Default)]
struct ExecNodes {
    nodes: HashMap<String, NodeId>,
    /// The ids, oldest first.
    order: VecDeque<String>,
}

impl ExecNodes {
    fn insert(&mut self, id: String, node: NodeId) {
        if self.order.len() == EXECS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.nodes.remove(&oldest);
        }
        self.order.push_back(id.clone());
        self.nodes.insert(id, node);
    }
}

/// Where a request is handled.
enum Target {
    /// On this host, with a path that this host knows.
    Local(Option<String>),
    Node(NodeId, String),
    Refused(ApiError),
}

impl Forwarder {
    pub fn new(backend: Arc<dyn Backend>, router: Router, access: Access) -> Self {
        let engine = backend.clone().container_engine();
        let client = node_client(backend.clone());
        Self { backend, engine, client, execs: Arc::default(), access, router }
    }

    /// Forwards a request, or returns it if this host handles it.
    pub async fn forward(&self, mut request: Request) -> Result<Response, Request> {
        // The futures that contact other nodes are boxed: they are large, and every request would copy them.
        if build::may_be_forwarded(&request) {
            return Box::pin(self.forward_build(request)).await;
        }
        if request.uri().path() == "/drover/audit"
            && Query::from_uri(request.uri()).is_ok_and(|query| query.flag("managers"))
            && let Some(get) = GetRequest::of(&request)
            && let Some(control) = self.backend.control()
        {
            return Ok(Box::pin(self.audit_records(control.view(), get)).await.into_response());
        }
        let for_all_nodes = GetRequest::of(&request).filter(|_| self.access == Access::Cluster);
        if let Some(for_all_nodes) = for_all_nodes
            && let Some(response) = Box::pin(self.ask_all_nodes(&for_all_nodes)).await
        {
            return Ok(response);
        }
        if self.access == Access::Cluster
            && (request.method(), request.uri().path()) == (&Method::POST, "/images/prune")
            && let Some(control) = self.backend.control()
        {
            return Ok(Box::pin(self.prune_images(control.view(), request.into_parts().0)).await);
        }
        match self.target(request.method(), request.uri().path()).await {
            Target::Refused(error) => Ok(error.into_response()),
            Target::Local(None) => Err(request),
            Target::Local(Some(path)) => match set_path(&mut request, &path) {
                Ok(()) => Err(request),
                Err(error) => Ok(error.into_response()),
            },
            Target::Node(node, path) => {
                let forwarded = async {
                    set_path(&mut request, &path)?;
                    Box::pin(self.send(node, request)).await
                };
                Ok(forwarded
                    .await
                    .unwrap_or_else(|error: ApiError| self.explain(error, node).into_response()))
            }
        }
    }

    async fn target(&self, method: &Method, path: &str) -> Target {
        let mut parts = path.trim_start_matches('/').splitn(3, '/');
        let (kind, name, rest) = (parts.next(), parts.next().unwrap_or_default(), parts.next());
        match (kind, rest) {
            (Some("containers"), rest) if !matches!(name, "" | "json" | "create" | "prune") => {
                let location = match Box::pin(self.locate(method, name)).await {
                    Ok(Some(location)) => location,
                    Ok(None) => return Target::Local(None),
                    Err(error) => return Target::Refused(error),
                };
                let rest = rest.map(|rest| format!("/{rest}")).unwrap_or_default();
                let path = format!("/containers/{}{rest}", location.container);
                if self.backend.membership().node == Some(location.node) {
                    Target::Local(Some(path))
                } else {
                    Target::Node(location.node, path)
                }
            }
            (Some("exec"), Some(_)) => {
                let execs = self.execs.lock().unwrap_or_else(PoisonError::into_inner);
                match execs.nodes.get(name) {
                    Some(node) => Target::Node(*node, path.to_owned()),
                    None => Target::Local(None),
                }
            }
            _ => Target::Local(None),
        }
    }

    /// Finds a container that this host does not have, or whose name is another one here.
    async fn locate(&self, method: &Method, name: &str) -> Result<Option<Location>, ApiError> {
        let is_unknown = |error: engine::Error| error.kind() == ErrorKind::NotFound;
        let is_local = !self.engine.container_id(name).is_err_and(is_unknown);
        let Some(control) = self.backend.control() else { return Ok(None) };
        let view = control.view();
        match self.access {
            Access::Cluster => match find_container(&view, name).filter(|_| !is_local) {
                Some(location) if !is_short_prefix(name, &location.container) => Ok(Some(location)),
                Some(location) => Ok(self.find_on_all_nodes(&view, method, name).await?.or(Some(location))),
                None => self.find_on_all_nodes(&view, method, name).await,
            },
            Access::Full | Access::ReadOnly | Access::Metrics | Access::User | Access::Forwarded
                if is_local =>
            {
                Ok(None)
            }
            Access::Full | Access::ReadOnly | Access::Metrics | Access::User | Access::Forwarded => {
                Ok(find_container(&view, name))
            }
        }
    }

    async fn send(&self, node: NodeId, mut request: Request) -> Result<Response, ApiError> {
        if let Some(Version(version)) = request.extensions().get().copied() {
            let path = format!("/v{version}{}", request.uri().path());
            set_path(&mut request, &path)?;
        }
        let creates_exec = request.method() == Method::POST && request.uri().path().ends_with("/exec");
        let upgrade = request
            .extensions_mut()
            .remove::<OnUpgrade>()
            .zip(request.extensions().get::<UpgradeTask>().cloned());
        let protocol = request.headers().get(header::UPGRADE).cloned();
        remove_connection_headers(request.headers_mut());
        if upgrade.is_some() {
            add_upgrade_headers(request.headers_mut(), protocol);
        }
        let mut response = self.client.send(node, request).await?;
        match upgrade {
            Some((client, task)) if response.status() == StatusCode::SWITCHING_PROTOCOLS => {
                let process = hyper::upgrade::on(&mut response);
                task.set(Box::pin(relay_upgraded(client, process)));
                let (parts, _no_body) = response.into_parts();
                Ok(Response::from_parts(parts, Body::empty()))
            }
            _ if creates_exec && response.status() == StatusCode::CREATED => {
                self.remember_exec(node, response).await
            }
            _ => {
                let (mut parts, body) = response.into_parts();
                remove_connection_headers(&mut parts.headers);
                Ok(Response::from_parts(parts, Body::new(body)))
            }
        }
    }

    /// Remembers the node of a new exec process. Further requests have only its id.
    async fn remember_exec(&self, node: NodeId, response: Response<Incoming>) -> Result<Response, ApiError> {
        let (mut parts, body) = response.into_parts();
        let body = body.collect().await.map_err(|error| ApiError::internal(error.to_string()))?.to_bytes();
        let created: ExecCreated = serde_json::from_slice(&body)
            .map_err(|error| ApiError::internal(format!("the response of the node is invalid: {error}")))?;
        self.execs.lock().unwrap_or_else(PoisonError::into_inner).insert(created.id, node);
        remove_connection_headers(&mut parts.headers);
        Ok(Response::from_parts(parts, Body::from(body)))
    }

    /// Adds the name of the node to an error.
    fn explain(&self, error: ApiError, node: NodeId) -> ApiError {
        let view = self.backend.control().map(|control| control.view());
        let name = view.and_then(|view| view.node(node).map(|node| node.name()));
        let name = name.unwrap_or_else(|| node.to_string());
        ApiError::new(Status::Unavailable, format!("the container is on node {name}: {}", error.message))
    }
}

/// Returns a client with connections of its own, which works whenever this host is a manager.
pub(crate) fn node_client(backend: Arc<dyn Backend>) -> NodeClient {
    NodeClient::from_fn(move || backend.node_dispatcher())
}

async fn relay_upgraded(client: OnUpgrade, process: OnUpgrade) {
    match tokio::try_join!(client, process) {
        Ok((client, process)) => relay(TokioIo::new(client), TokioIo::new(process)).await,
        Err(error) => tracing::debug!(%error, "a connection to a container of another node was aborted"),
    }
}

/// Replaces the path, and keeps the query.
pub(crate) fn set_path(request: &mut Request, path: &str) -> Result<(), ApiError> {
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let uri = format!("{path}{query}").parse();
    *request.uri_mut() = uri.map_err(|_invalid| ApiError::bad_request("invalid path"))?;
    Ok(())
}

/// Removes the headers that concern a single connection (RFC 9110, section 7.6.1), and those that the HTTP library adds.
fn remove_connection_headers(headers: &mut HeaderMap) {
    for name in [
        header::CONNECTION,
        header::CONTENT_LENGTH,
        header::EXPECT,
        header::HOST,
        header::TRANSFER_ENCODING,
        header::UPGRADE,
    ] {
        headers.remove(name);
    }
}

fn add_upgrade_headers(headers: &mut HeaderMap, protocol: Option<HeaderValue>) {
    headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(header::UPGRADE, protocol.unwrap_or(HeaderValue::from_static("tcp")));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_exec_process_above_the_limit_is_forgotten() {
        let mut execs = ExecNodes::default();

        (0..=10_000).for_each(|id| execs.insert(id.to_string(), NodeId::from_bits(1)));

        assert_eq!((execs.nodes.len(), execs.order.len()), (10_000, 10_000));
        assert_eq!(["0", "1", "10000"].map(|id| execs.nodes.contains_key(id)), [false, true, true]);
    }
}
