//! Routes that replace the binary of a node, an extension to Docker's API.
//!
//! The node `self` is this host. A manager forwards requests for all other names, also for its own node: a response
//! then shows that the agent has a session.

use axum::body::Body;
use axum::extract::{FromRequestParts, Path, Request, State};
use axum::response::Response;
use control::find;
use http::request::Parts;
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use image_reference::Digest;
use model::{NodeId, Role, UserRole};
use upgrade_json::RunningBinary;

use super::route_roles::Routes;
use crate::error::ApiError;
use crate::request::{App, Name, RouteResult, body_stream};
use crate::respond;

const THIS_HOST: &str = "self";

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(UserRole::Admin, "/drover/nodes/{id}/binaries/running", running)
        .post(UserRole::Admin, "/drover/nodes/{id}/binaries/{digest}/stage", stage)
        .post(UserRole::Admin, "/drover/nodes/{id}/binaries/{digest}/discard", discard)
        .post(UserRole::Admin, "/drover/nodes/{id}/binaries/{digest}/install", install)
}

/// The binary and the node in a path.
struct Target {
    /// `None` for this host.
    node: Option<NodeId>,
    digest: Digest,
}

impl FromRequestParts<App> for Target {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, ApiError> {
        let path = Path::<(String, String)>::from_request_parts(parts, app).await;
        let Path((node, digest)) = path.map_err(|error| ApiError::bad_request(error.body_text()))?;
        let digest = Digest::parse_sha256(&digest)
            .map_err(|error| ApiError::bad_request(format!("invalid digest {digest:?}: {error}")))?;
        let node = if node == THIS_HOST { None } else { Some(find::node(&app.control()?.view(), &node)?.id) };
        Ok(Self { node, digest })
    }
}

async fn running(State(app): State<App>, Name(name): Name) -> RouteResult {
    if name == THIS_HOST {
        return Ok(respond::ok(&app.backend.running_binary().await?));
    }
    let node = find::node(&app.control()?.view(), &name)?.clone();
    let get = async |path: String| send(&app, node.id, Method::GET, &path, Body::empty()).await;
    let response = get(format!("/drover/nodes/{THIS_HOST}/binaries/running")).await?;
    let mut binary = match response.status() {
        StatusCode::OK => decode(response).await?,
        // Its release lacks the route.
        StatusCode::NOT_FOUND => RunningBinary::default(),
        _ => return Ok(response),
    };
    // In every release, this is a linearizable read.
    binary.caught_up =
        node.role == Role::Manager && get(format!("/nodes/{}", node.id)).await?.status().is_success();
    Ok(respond::ok(&binary))
}

async fn stage(State(app): State<App>, Target { node, digest }: Target, body: Body) -> RouteResult {
    match node {
        Some(node) => forward(&app, node, digest, "stage", Body::from_stream(body_stream(body))).await,
        None => Ok(respond::ok(&app.backend.stage_binary(digest, body_stream(body)).await?)),
    }
}

async fn discard(State(app): State<App>, Target { node, digest }: Target) -> RouteResult {
    match node {
        Some(node) => forward(&app, node, digest, "discard", Body::empty()).await,
        None => app.backend.discard_binary(digest).await.map(|()| respond::no_content()),
    }
}

async fn install(State(app): State<App>, Target { node, digest }: Target) -> RouteResult {
    match node {
        Some(node) => forward(&app, node, digest, "install", Body::empty()).await,
        None => app.backend.install_binary(digest).await.map(|()| respond::no_content()),
    }
}

async fn forward(app: &App, node: NodeId, digest: Digest, verb: &str, body: Body) -> RouteResult {
    send(app, node, Method::POST, &format!("/drover/nodes/{THIS_HOST}/binaries/{digest}/{verb}"), body).await
}

async fn send(app: &App, node: NodeId, method: Method, path: &str, body: Body) -> RouteResult {
    let request = Request::builder().method(method).uri(path).body(body);
    let request = request.map_err(|error| ApiError::internal(error.to_string()))?;
    Ok(app.nodes.send(node, request).await?.map(Body::new))
}

async fn decode(response: Response) -> Result<RunningBinary, ApiError> {
    let invalid = |error: String| ApiError::internal(format!("the response of the node: {error}"));
    let body = response.into_body().collect().await.map_err(|error| invalid(error.to_string()))?;
    serde_json::from_slice(&body.to_bytes()).map_err(|error| invalid(error.to_string()))
}
