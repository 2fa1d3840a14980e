//! Routes for the dockerd of a node, with which a swarm is imported; an extension to Docker's API.
//!
//! The node `self` is this host. A manager forwards requests for all other names.

use axum::body::Body;
use axum::extract::{Path, Request};
use axum::response::Response;
use control::find;
use engine_json::RegistryAuth;
use http::HeaderValue;
use http::request::Parts;
use import_node::{InspectScope, Transfer};
use model::Replicas;
use node_client::VolumeClient;

use super::route_table::Routes;
use super::volume_move::api_error;
use crate::permission::Permission;
use crate::request::{App, Auth, Name, Query, RouteResult};
use crate::{ApiError, Status, respond};

const REGISTRY_AUTH: &str = "x-registry-auth";
const THIS_HOST: &str = "self";

/// The node and the volume in a path.
type VolumePath = Path<(String, String)>;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Inspect, "/drover/nodes/{id}/dockerd", inspect)
        .post(Permission::Administer, "/drover/nodes/{id}/dockerd/images/import", import_image)
        .post(Permission::Administer, "/drover/nodes/{id}/dockerd/ports/{port}/import", import_port)
        .post(Permission::Administer, "/drover/nodes/{id}/dockerd/volumes/{name}/import", move_volume)
        .post(Permission::Administer, "/drover/nodes/{id}/dockerd/volumes/{name}/revert", move_volume)
        .post(Permission::Administer, "/drover/nodes/{id}/dockerd/volumes/{name}/bind", bind_volume)
}

async fn inspect(app: App, Name(node): Name, query: Query, parts: Parts) -> RouteResult {
    let scope = match (query.flag("volumes"), query.text("measure")) {
        (false, "") => InspectScope::Containers,
        (true, "") => InspectScope::Inventory,
        (false, names) => InspectScope::DiskSpace(names.split(',').map(str::to_owned).collect()),
        (true, _) => return Err(ApiError::bad_request("volumes and measure cannot be combined")),
    };
    match forward(&app, &node, &parts).await? {
        Some(response) => Ok(response),
        None => Ok(respond::ok(&app.backend.inspect_dockerd(scope).await?)),
    }
}

async fn import_image(
    app: App,
    Name(node): Name,
    query: Query,
    Auth(own): Auth,
    mut parts: Parts,
) -> RouteResult {
    let (name, id) = (query.text("name"), query.text("id"));
    let name = name.parse().map_err(|_| invalid("image", name))?;
    let id = (!id.is_empty()).then(|| id.parse()).transpose().map_err(|_| invalid("image id", id))?;
    // A worker does not know the logins of the cluster, so a forwarded request has one header for each.
    if node != THIS_HOST {
        parts.headers.remove(REGISTRY_AUTH);
        let chosen = super::registry_login::credentials(&app, query.text("name"), &own)?;
        for value in chosen.iter().filter_map(|auth| HeaderValue::from_str(&auth.to_header()).ok()) {
            parts.headers.append(REGISTRY_AUTH, value);
        }
    }
    let credentials = (parts.headers.get_all(REGISTRY_AUTH).iter())
        .filter_map(|value| RegistryAuth::from_header(value.to_str().ok()?).ok())
        .collect();
    let operation = match query.flag("pull") {
        true => Transfer::PullImage { name, credentials },
        false => Transfer::ImportImage { name, id, credentials },
    };
    transfer(&app, &node, &parts, operation).await
}

async fn import_port(app: App, Path((node, port)): Path<(String, String)>, parts: Parts) -> RouteResult {
    let port = port.parse().map_err(|_| invalid("port", &port))?;
    match forward(&app, &node, &parts).await? {
        Some(response) => Ok(response),
        None => app.backend.take_over_port(port).await.map(|()| respond::no_content()),
    }
}

async fn move_volume(app: App, Path((node, name)): VolumePath, parts: Parts) -> RouteResult {
    let direction =
        if parts.uri.path().ends_with("/import") { Transfer::ImportVolume } else { Transfer::RevertVolume };
    transfer(&app, &node, &parts, direction(name)).await
}

async fn transfer(app: &App, node: &str, parts: &Parts, transfer: Transfer) -> RouteResult {
    match forward(app, node, parts).await? {
        Some(response) => Ok(response),
        None => Ok(respond::progress(app.backend.start_transfer(transfer).await?)),
    }
}

async fn bind_volume(app: App, Path((node, name)): VolumePath, query: Query) -> RouteResult {
    let mut replicas = Replicas::new();
    for replica in query.text("replicas").split_terminator(',') {
        let parsed = replica.split_once('.').and_then(|(service, slot)| Some((service, slot.parse().ok()?)));
        let (service, slot) = parsed.ok_or_else(|| invalid("replica", replica))?;
        replicas.entry(service.to_owned()).or_default().insert(slot);
    }
    let nodes = VolumeClient(app.nodes.clone());
    app.control()?.reserve_volume(&nodes, &name, &node, &replicas).await.map_err(api_error)?;
    Ok(respond::no_content())
}

/// Sends a request without a body to the node in its path. Returns `None` if that is this host.
async fn forward(app: &App, node: &str, parts: &Parts) -> Result<Option<Response>, ApiError> {
    if node == THIS_HOST {
        return Ok(None);
    }
    let node = find::node(&app.control()?.view(), node)?.clone();
    let after_node = parts.uri.path_and_query().and_then(|path| path.as_str().splitn(5, '/').nth(4));
    let path = format!("/drover/nodes/{THIS_HOST}/{}", after_node.unwrap_or_default());
    let mut request = Request::builder().method(&parts.method).uri(path);
    for value in parts.headers.get_all(REGISTRY_AUTH) {
        request = request.header(REGISTRY_AUTH, value);
    }
    let request = request.body(Body::empty());
    match app.nodes.send(node.id, request.map_err(|error| ApiError::internal(error.to_string()))?).await {
        Ok(response) => Ok(Some(response.map(Body::new))),
        Err(error) => Err(ApiError::new(
            Status::Unavailable,
            format!("node {}: {}", node.name(), ApiError::from(error)),
        )),
    }
}

fn invalid(what: &str, text: &str) -> ApiError {
    ApiError::bad_request(format!("invalid {what} {text:?}"))
}
