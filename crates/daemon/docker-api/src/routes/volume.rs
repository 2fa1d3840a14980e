//! Routes for volumes of this host.

use std::collections::BTreeSet;

use crate::list_filter::NamePatterns;
use engine::{DiskUsageQuery, RemovalCondition};
use engine_json::ApiVersion;
use engine_json::container::{VolumeBody, VolumeList};
use http::StatusCode;
use model::{CopyAction, VolumeId};

use super::route_table::Routes;
use crate::ApiError;
use crate::permission::{Content, Permission};
use crate::request::{App, Json, Name, Query, RouteResult, Version};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Read(Content::Shared), "/volumes", list)
        .post(Permission::Administer, "/volumes/create", create)
        .post(Permission::Administer, "/volumes/prune", prune)
        .get(Permission::Read(Content::Shared), "/volumes/{name}", inspect)
        // Extensions to Docker's API.
        .get(Permission::Inspect, "/drover/volume-space", space)
        .get(Permission::Inspect, "/drover/volumes/{name}/state", state)
        .post(Permission::Administer, "/drover/volumes/{name}/standby", change_copy)
        .post(Permission::Administer, "/drover/volumes/{name}/adopt", adopt)
        .delete(Permission::Administer, "/drover/volumes/{name}", remove_copy)
}

async fn list(app: App, query: Query) -> RouteResult {
    let filters = query.filters(&["dangling", "driver", "label", "name"])?;
    let dangling = filters.flag("dangling")?;
    let names = NamePatterns::regexes(&filters, "name")?;
    let used = if dangling.is_some() { volumes_in_use(&app).await } else { BTreeSet::new() };
    let mut volumes = app.engine.volumes().await?;
    volumes.retain(|volume| {
        let is_used = used.contains(&volume.name)
            || volume.status.contains_key(engine_json::container::Volume::SERVICES);
        dangling.is_none_or(|expected| expected != is_used)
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

async fn inspect(app: App, Name(name): Name) -> RouteResult {
    Ok(respond::ok(&app.engine.volume(&name).await?))
}

async fn create(app: App, Json(body): Json<VolumeBody>) -> RouteResult {
    Ok(respond::json(StatusCode::CREATED, &app.engine.create_volume(body).await?))
}

async fn prune(app: App, query: Query, Version(version): Version) -> RouteResult {
    let mut filters = query.filters(&["label", "label!", "all"])?;
    if filters.flag("all")?.is_none() && version < ApiVersion::new(1, 42) {
        filters.add("all", "true");
    }
    if filters.flag("all")? == Some(true) {
        super::volume_removal::check_users_are_known(&app)?;
    }
    Ok(respond::ok(&app.engine.prune_volumes(filters).await?))
}

async fn space(app: App, query: Query) -> RouteResult {
    Ok(respond::ok(&app.engine.volume_space(query.all("name").to_vec()).await))
}

async fn state(app: App, Name(name): Name) -> RouteResult {
    Ok(respond::ok(&app.engine.state_of_volume(&name).await?))
}

async fn change_copy(app: App, Name(name): Name, query: Query) -> RouteResult {
    let id = parse_id(&query)?.ok_or_else(|| ApiError::bad_request("the parameter id is required"))?;
    let action = CopyAction::ALL.into_iter().find(|action| action.as_str() == query.text("action"));
    let action = action
        .ok_or_else(|| ApiError::bad_request("the parameter action is check, activate or deactivate"))?;
    app.engine.change_volume_copy(&name, id, action).await?;
    Ok(respond::no_content())
}

async fn adopt(app: App, Name(name): Name, query: Query) -> RouteResult {
    let id = parse_id(&query)?.ok_or_else(|| ApiError::bad_request("the parameter id is required"))?;
    if !model::is_host_directory(query.text("path")) {
        return Err(ApiError::bad_request("the parameter path is an absolute path"));
    }
    app.engine.adopt_host_path(&name, id, query.text("stack"), query.text("path")).await?;
    Ok(respond::no_content())
}

async fn remove_copy(app: App, Name(name): Name, query: Query) -> RouteResult {
    let id = parse_id(&query)?.ok_or_else(|| ApiError::bad_request("the parameter id is required"))?;
    let generation = query.all("generation").first().cloned();
    app.engine.remove_volume_if(&name, RemovalCondition { id, generation }).await?;
    Ok(respond::no_content())
}

/// Returns the parameter `id`, if it is given.
pub(super) fn parse_id(query: &Query) -> Result<Option<VolumeId>, ApiError> {
    let id = query.all("id").first().map(|id| id.parse::<VolumeId>());
    id.transpose().map_err(|error| ApiError::bad_request(format!("invalid parameter id: {error}")))
}
