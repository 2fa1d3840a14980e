//! Routes for volumes of this host, and for archives of volumes on any node.

use std::collections::BTreeSet;

use axum::body::Body;
use axum::extract::State;
use container_json::{VolumeBody, VolumeList};
use control::find;
use engine::{DiskUsageQuery, ImportMode};
use engine_json::ApiVersion;
use http::StatusCode;
use model::UserRole;

use super::route_roles::Routes;
use crate::backend::RemoteVolume;
use crate::error::ApiError;
use crate::name_pattern::NamePatterns;
use crate::request::{App, Json, Name, Query, RouteResult, Version, body_stream};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(UserRole::View, "/volumes", list)
        .post(UserRole::Admin, "/volumes/create", create)
        .post(UserRole::Admin, "/volumes/prune", prune)
        .get(UserRole::View, "/volumes/{name}", inspect)
        .delete(UserRole::Admin, "/volumes/{name}", remove)
        // Extensions to Docker's API.
        .get(UserRole::Admin, "/drover/volumes/{name}/export", export)
        .post(UserRole::Admin, "/drover/volumes/{name}/import", import)
}

async fn list(State(app): State<App>, query: Query) -> RouteResult {
    let filters = query.filters(&["dangling", "driver", "label", "name"])?;
    let dangling = filters.flag("dangling")?;
    let names = NamePatterns::regexes(&filters, "name")?;
    let used = if dangling.is_some() { volumes_in_use(&app).await } else { BTreeSet::new() };
    let mut volumes = app.engine.volumes().await?;
    volumes.retain(|volume| {
        dangling.is_none_or(|expected| expected != used.contains(&volume.name))
            && filters.is_exactly("driver", &volume.driver)
            && filters.has_labels("label", &volume.labels)
            && names.is_match(&volume.name)
    });
    let warnings = volumes.iter().filter_map(|volume| volume.status.get("Error").cloned()).collect();
    Ok(respond::ok(&VolumeList { volumes, warnings }))
}

/// Returns the names of volumes that containers use.
async fn volumes_in_use(app: &App) -> BTreeSet<String> {
    let containers = app.engine.containers(DiskUsageQuery::Skip).await;
    let mounts = containers.into_iter().flat_map(|container| container.mounts);
    mounts.filter(|mount| mount.kind == "volume").map(|mount| mount.name).collect()
}

async fn inspect(State(app): State<App>, Name(name): Name) -> RouteResult {
    Ok(respond::ok(&app.engine.volume(&name).await?))
}

async fn create(State(app): State<App>, Json(body): Json<VolumeBody>) -> RouteResult {
    Ok(respond::json(StatusCode::CREATED, &app.engine.create_volume(body).await?))
}

async fn remove(State(app): State<App>, Name(name): Name, query: Query) -> RouteResult {
    app.engine.remove_volume(&name, query.flag("force")).await?;
    Ok(respond::no_content())
}

async fn prune(State(app): State<App>, query: Query, Version(version): Version) -> RouteResult {
    let mut filters = query.filters(&["label", "label!", "all"])?;
    if filters.flag("all")?.is_none() && version < ApiVersion::new(1, 42) {
        filters.add("all", "true");
    }
    Ok(respond::ok(&app.engine.prune_volumes(filters).await?))
}

async fn export(State(app): State<App>, Name(name): Name, query: Query) -> RouteResult {
    let archive = match find_remote_volume(&app, &name, query.text("node")).await? {
        None => app.engine.export_volume(&name).await?,
        Some(remote) => app.backend.export_remote_volume(&remote).await?,
    };
    Ok(respond::archive("application/x-tar", archive))
}

async fn import(State(app): State<App>, Name(name): Name, query: Query, body: Body) -> RouteResult {
    let remote = find_remote_volume(&app, &name, query.text("node")).await?;
    let mode = if query.flag("merge") { ImportMode::Merge } else { ImportMode::EmptyOnly };
    match remote {
        None => app.engine.import_volume(&name, mode, body_stream(body)).await?,
        Some(remote) => app.backend.import_remote_volume(&remote, mode, body_stream(body)).await?,
    }
    Ok(respond::empty())
}

/// Returns the volume if its node is not this host, for which no cluster is needed.
async fn find_remote_volume(app: &App, name: &str, node: &str) -> Result<Option<RemoteVolume>, ApiError> {
    let membership = app.backend.membership();
    let own_node = membership.node;
    let is_own = node.is_empty()
        || own_node.is_some_and(|own_node| own_node.to_string() == node)
        // A worker only knows its own name.
        || membership.control.is_none() && app.backend.info().await.name == node;
    if is_own {
        return Ok(None);
    }
    let node_id = find::node(&app.control()?.linearizable_view().await?, node)?.id;
    let remote = RemoteVolume { name: name.to_owned(), node: node_id, node_name: node.to_owned() };
    Ok((own_node != Some(node_id)).then_some(remote))
}
