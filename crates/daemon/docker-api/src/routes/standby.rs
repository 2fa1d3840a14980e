//! Routes with which the leader passes the rounds of a standby between nodes, and promotes it.

use axum::body::Body;
use engine_json::standby::RoundRequest;
use model::StandbyId;

use super::route_table::Routes;
use crate::ApiError;
use crate::permission::Permission;
use crate::request::{App, Json, Name, RouteResult, body_stream};
use crate::respond;

const CONTENT_TYPE: &str = "application/octet-stream";

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Administer, "/drover/standbys", list)
        .get(Permission::Administer, "/drover/standbys/{id}/index", index)
        .post(Permission::Administer, "/drover/standbys/{id}/index", load_index)
        .post(Permission::Administer, "/drover/standbys/{id}/prepare", prepare)
        .post(Permission::Administer, "/drover/standbys/{id}/send", send)
        .post(Permission::Administer, "/drover/standbys/{id}/receive", receive)
        .post(Permission::Administer, "/drover/standbys/{id}/promote", promote)
        .delete(Permission::Administer, "/drover/standbys/{id}", remove)
}

async fn list(app: App) -> RouteResult {
    Ok(respond::ok(&app.engine.standbys().await))
}

async fn index(app: App, Name(id): Name) -> RouteResult {
    Ok(respond::archive(CONTENT_TYPE, app.engine.standby_index(parse_id(&id)?).await?))
}

async fn load_index(app: App, Name(id): Name, body: Body) -> RouteResult {
    let index = body_stream(body);
    app.engine.load_index(parse_id(&id)?, index).await?;
    Ok(respond::no_content())
}

async fn prepare(app: App, Name(id): Name, Json(request): Json<RoundRequest>) -> RouteResult {
    Ok(respond::ok(&app.engine.prepare_round(parse_id(&id)?, request).await?))
}

async fn send(app: App, Name(id): Name, Json(request): Json<RoundRequest>) -> RouteResult {
    Ok(respond::archive(CONTENT_TYPE, app.engine.send_round(parse_id(&id)?, request).await?))
}

async fn receive(app: App, Name(id): Name, body: Body) -> RouteResult {
    let round = body_stream(body);
    Ok(respond::ok(&app.engine.receive_round(parse_id(&id)?, round).await?))
}

async fn promote(app: App, Name(id): Name) -> RouteResult {
    Ok(respond::ok(&app.engine.promote_standby(parse_id(&id)?).await?))
}

async fn remove(app: App, Name(id): Name) -> RouteResult {
    app.engine.remove_standby(parse_id(&id)?).await?;
    Ok(respond::no_content())
}

pub(super) fn parse_id(text: &str) -> Result<StandbyId, ApiError> {
    text.parse::<StandbyId>().map_err(|error| ApiError::bad_request(format!("invalid standby: {error}")))
}
