//! Routes that replace the binary of a node, an extension to Docker's API.
//!
//! The node `self` is this host. A manager forwards requests for all other names, also for its own node: a response
//! then shows that the agent has a session.
//!
//! A manager forwards changes only for the upgrade that has the cluster's lock.

use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequestParts, Path, Request};
use axum::response::Response;
use control::{ErrorKind, find};
use engine_json::extension::RunningBinary;
use http::request::Parts;
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use image_reference::Digest;
use model::{FormatVersion, Node, NodeId, Role, UpgradeHolder};

use super::route_table::Routes;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult, body_stream};
use crate::respond;
use crate::{ApiError, Status};

const THIS_HOST: &str = "self";
/// The time limit for asking a node whether it is back.
const RUNNING_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Inspect, "/drover/nodes/{id}/binaries/running", running)
        .post(Permission::Administer, "/drover/nodes/{id}/binaries/{digest}/stage", stage)
        .post(Permission::Administer, "/drover/nodes/{id}/binaries/{digest}/discard", discard)
        .post(Permission::Administer, "/drover/nodes/{id}/binaries/{digest}/install", install)
        .post(Permission::Administer, "/drover/upgrades/{id}/lock", lock)
        .post(Permission::Administer, "/drover/upgrades/{id}/unlock", unlock)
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

async fn running(app: App, Name(name): Name) -> RouteResult {
    if name == THIS_HOST {
        return Ok(respond::ok(&app.backend.running_binary().await?));
    }
    let node = find::node(&app.control()?.view(), &name)?.clone();
    Ok(match ask_running(&app, &node).await? {
        Ok(binary) => respond::ok(&binary),
        Err(refusal) => refusal,
    })
}

/// Returns the binary of a node, or the response with which it refuses.
async fn ask_running(app: &App, node: &Node) -> Result<Result<RunningBinary, Response>, ApiError> {
    let get = async |path: String| send(app, node.id, Method::GET, &path, Body::empty()).await;
    let response = get(format!("/drover/nodes/{THIS_HOST}/binaries/running")).await?;
    if response.status() != StatusCode::OK {
        return Ok(Err(response));
    }
    let mut binary: RunningBinary = decode(response).await?;
    // This is a linearizable read.
    binary.caught_up =
        node.role == Role::Manager && get(format!("/nodes/{}", node.id)).await?.status().is_success();
    Ok(Ok(binary))
}

async fn stage(app: App, Target { node, digest }: Target, query: Query, body: Body) -> RouteResult {
    let Some(node) = node else {
        let format = active_format(&app, &query)?;
        return Ok(respond::ok(&app.backend.stage_binary(digest, body_stream(body), format).await?));
    };
    let body = body_stream(body);
    app.control()?.check_upgrade_client(client_of(&query).as_ref()).map_err(lock_error)?;
    let verb = format!("stage?format={}", app.control()?.view().format());
    forward(&app, node, digest, &verb, Body::from_stream(body)).await
}

/// Returns the active format of the cluster. A worker knows it only from the manager that forwards the request.
/// If it is unknown, the result admits files of this version and of the previous one.
fn active_format(app: &App, query: &Query) -> Result<FormatVersion, ApiError> {
    let forwarded = match query.text("format") {
        "" => None,
        text => Some(FormatVersion::new(
            text.parse().map_err(|_| ApiError::bad_request(format!("invalid format {text:?}")))?,
        )),
    };
    let known =
        app.backend.control().map_or(forwarded, |control| forwarded.max(Some(control.view().format())));
    Ok(known.unwrap_or(FormatVersion::PREVIOUS))
}

async fn discard(app: App, Target { node, digest }: Target, query: Query) -> RouteResult {
    let Some(node) = node else {
        return app.backend.discard_binary(digest).await.map(|()| respond::no_content());
    };
    app.control()?.check_upgrade_client(client_of(&query).as_ref()).map_err(lock_error)?;
    forward(&app, node, digest, "discard", Body::empty()).await
}

async fn install(app: App, Target { node, digest }: Target, query: Query) -> RouteResult {
    let Some(node) = node else {
        return app.backend.install_binary(digest).await.map(|()| respond::no_content());
    };
    // For a client that takes no lock, it is held until the node is back.
    let installation = UpgradeHolder::Installation { node, digest: digest.to_string() };
    let holder = client_of(&query).unwrap_or_else(|| installation.clone());
    take_lock(&app, &holder).await?;
    let response = forward(&app, node, digest, "install", Body::empty()).await?;
    if holder == installation && !response.status().is_success() {
        let _expires_otherwise = app.control()?.unlock_upgrade(&holder).await;
    }
    Ok(response)
}

async fn lock(app: App, Name(id): Name) -> RouteResult {
    take_lock(&app, &UpgradeHolder::Client(id)).await.map(|()| respond::no_content())
}

async fn unlock(app: App, Name(id): Name) -> RouteResult {
    app.control()?.unlock_upgrade(&UpgradeHolder::Client(id)).await?;
    Ok(respond::no_content())
}

fn client_of(query: &Query) -> Option<UpgradeHolder> {
    Some(query.text("upgrade")).filter(|id| !id.is_empty()).map(|id| UpgradeHolder::Client(id.to_owned()))
}

/// Takes or renews the lock, after releasing that of an installation which is complete.
async fn take_lock(app: &App, holder: &UpgradeHolder) -> Result<(), ApiError> {
    let control = app.control()?;
    if let Some(other) = control.upgrade_holder().await?
        && let UpgradeHolder::Installation { node, digest } = &other
        && is_back(app, *node, digest).await?
    {
        control.unlock_upgrade(&other).await?;
    }
    control.lock_upgrade(holder).await.map_err(lock_error)
}

/// Returns `true` if a node runs a binary or one that cannot say so, and a manager has caught up with the log.
async fn is_back(app: &App, node: NodeId, digest: &str) -> Result<bool, ApiError> {
    let Some(node) = app.control()?.view().node(node).cloned() else { return Ok(true) };
    let Ok(Ok(Ok(binary))) = tokio::time::timeout(RUNNING_TIMEOUT, ask_running(app, &node)).await else {
        return Ok(false);
    };
    Ok((binary.digest == digest || binary.digest.is_empty())
        && (binary.caught_up || node.role != Role::Manager))
}

fn lock_error(error: control::Error) -> ApiError {
    if error.kind == ErrorKind::AlreadyExists {
        ApiError::new(Status::Conflict, error.message)
    } else {
        error.into()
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
