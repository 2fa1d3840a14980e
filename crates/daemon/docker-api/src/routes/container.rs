//! Routes of single containers.

use bytes::Bytes;
use engine::{DiskUsageQuery, RemoveOptions, StopOptions, TerminalSize, WaitCondition};
use engine_json::container::{CreateBody, EndpointSettings, UpdateBody, WaitResponse};
use futures_util::stream;
use http::StatusCode;

use super::image::platform;
use super::route_table::Routes;
use crate::ApiError;
use crate::permission::{Content, Permission};
use crate::request::{App, Json, Name, Query, RouteResult, Version};
use crate::{omitted_fields, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Administer, "/containers/create", create)
        .post(Permission::Administer, "/containers/prune", prune)
        .delete(Permission::Administer, "/containers/{id}", remove)
        .get(Permission::Read(Content::Tasks), "/containers/{id}/json", inspect)
        .get(Permission::Read(Content::Processes), "/containers/{id}/top", top)
        .get(Permission::Read(Content::Shared), "/containers/{id}/changes", changes)
        .get(Permission::Administer, "/containers/{id}/export", export)
        .post(Permission::Administer, "/containers/{id}/start", start)
        .post(Permission::Administer, "/containers/{id}/stop", stop)
        .post(Permission::Administer, "/containers/{id}/restart", restart)
        .post(Permission::Administer, "/containers/{id}/kill", kill)
        .post(Permission::Administer, "/containers/{id}/pause", pause)
        .post(Permission::Administer, "/containers/{id}/unpause", unpause)
        .post(Permission::Read(Content::Public), "/containers/{id}/wait", wait)
        .post(Permission::QueryTask, "/containers/{id}/resize", resize)
        .post(Permission::Administer, "/containers/{id}/rename", rename)
        .post(Permission::Administer, "/containers/{id}/update", update)
}

async fn create(app: App, query: Query, Json(body): Json<CreateBody>) -> RouteResult {
    let warning = platform::check_creation(&app, &body.config.image, &query)?;
    let mut created = app.engine.create_container(query.text("name"), body).await?;
    created.warnings.extend(warning);
    Ok(respond::json(StatusCode::CREATED, &created))
}

async fn inspect(app: App, Name(id): Name, query: Query, Version(version): Version) -> RouteResult {
    let mut container = app.engine.container(&id, disk_usage_query(&query)).await?;
    if version < engine_json::ApiVersion::new(1, 45) {
        let generated = [format::short_id(&container.id), container.config.hostname.as_str()];
        for endpoint in container.network_settings.networks.values_mut() {
            add_generated_aliases(endpoint, generated);
        }
    }
    Ok(omitted_fields::respond_with_details(&container, omitted_fields::CONTAINER, version))
}

/// Adds those of `names` that resolve on the network to the aliases, where older clients look for them.
fn add_generated_aliases(endpoint: &mut EndpointSettings, names: [&str; 2]) {
    for name in names.map(str::to_owned) {
        if endpoint.dns_names.contains(&name) && !endpoint.aliases.contains(&name) {
            endpoint.aliases.push(name);
        }
    }
}

async fn start(app: App, Name(id): Name, query: Query) -> RouteResult {
    if !query.text("checkpoint").is_empty() {
        return Err(ApiError::not_supported("checkpoints are not supported"));
    }
    app.engine.start_container(&id).await?;
    Ok(respond::no_content())
}

async fn stop(app: App, Name(id): Name, query: Query) -> RouteResult {
    app.engine.stop_container(&id, stop_options(&query)?).await?;
    Ok(respond::no_content())
}

async fn restart(app: App, Name(id): Name, query: Query) -> RouteResult {
    app.engine.restart_container(&id, stop_options(&query)?).await?;
    Ok(respond::no_content())
}

async fn kill(app: App, Name(id): Name, query: Query) -> RouteResult {
    app.engine.kill_container(&id, query.text("signal")).await?;
    Ok(respond::no_content())
}

async fn pause(app: App, Name(id): Name) -> RouteResult {
    app.engine.pause_container(&id).await?;
    Ok(respond::no_content())
}

async fn unpause(app: App, Name(id): Name) -> RouteResult {
    app.engine.unpause_container(&id).await?;
    Ok(respond::no_content())
}

/// Responds when the wait is over. The headers are sent at once, since a client starts the container only when it has
/// them.
async fn wait(app: App, Name(id): Name, query: Query) -> RouteResult {
    let condition = match query.text("condition") {
        "" | "not-running" => WaitCondition::NotRunning,
        "next-exit" => WaitCondition::NextExit,
        "removed" => WaitCondition::Removed,
        other => return Err(ApiError::bad_request(format!("invalid condition: {other:?}"))),
    };
    let exit_code = app.engine.wait_container(&id, condition).await?;
    let body = stream::once(async move {
        let response = WaitResponse { status_code: exit_code.await.into(), error: None };
        let mut line = serde_json::to_vec(&response).expect("numbers and strings are always JSON");
        line.push(b'\n');
        Bytes::from(line)
    });
    Ok(respond::stream("application/json", body))
}

async fn resize(app: App, Name(id): Name, query: Query) -> RouteResult {
    app.engine.resize_container(&id, terminal_size(&query)?).await?;
    Ok(respond::empty())
}

async fn rename(app: App, Name(id): Name, query: Query) -> RouteResult {
    app.engine.rename_container(&id, query.text("name")).await?;
    Ok(respond::no_content())
}

async fn update(app: App, Name(id): Name, Json(body): Json<UpdateBody>) -> RouteResult {
    Ok(respond::ok(&app.engine.update_container(&id, body).await?))
}

async fn remove(app: App, Name(id): Name, query: Query) -> RouteResult {
    let options =
        RemoveOptions { force: query.flag("force"), volumes: query.flag("v"), link: query.flag("link") };
    app.backend.archive_log(&id).await;
    app.engine.remove_container(&id, options).await?;
    Ok(respond::no_content())
}

async fn prune(app: App, query: Query) -> RouteResult {
    let filters = query.filters(&["until", "label", "label!"])?;
    Ok(respond::ok(&app.engine.prune_containers(filters).await?))
}

async fn top(app: App, Name(id): Name, query: Query) -> RouteResult {
    Ok(respond::ok(&app.engine.container_top(&id, query.text("ps_args")).await?))
}

async fn changes(app: App, Name(id): Name) -> RouteResult {
    Ok(respond::ok(&app.engine.container_changes(&id).await?))
}

async fn export(app: App, Name(id): Name) -> RouteResult {
    Ok(respond::archive("application/octet-stream", app.engine.export_container(&id).await?))
}

/// Returns the parameters for stopping a container.
fn stop_options(query: &Query) -> Result<StopOptions, ApiError> {
    let signal = Some(query.text("signal")).filter(|signal| !signal.is_empty()).map(str::to_owned);
    Ok(StopOptions { signal, timeout: query.number("t")? })
}

/// Returns whether the disk usage of containers is requested.
pub(super) fn disk_usage_query(query: &Query) -> DiskUsageQuery {
    if query.flag("size") { DiskUsageQuery::Compute } else { DiskUsageQuery::Skip }
}

/// Returns the size of a terminal.
pub(super) fn terminal_size(query: &Query) -> Result<TerminalSize, ApiError> {
    let dimension = |name: &str| {
        let length = query.number(name)?;
        length.ok_or_else(|| ApiError::bad_request(format!("invalid value for {name:?}: it is missing")))
    };
    Ok(TerminalSize { rows: dimension("h")?, columns: dimension("w")? })
}
