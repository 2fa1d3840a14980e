//! Routes for exec processes.

use engine_json::container::{ExecBody, ExecStart};
use http::StatusCode;

use super::route_table::Routes;
use crate::ApiError;
use crate::hijack::Hijack;
use crate::permission::Permission;
use crate::request::{App, Json, Name, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::CreateExec, "/containers/{id}/exec", create)
        .post(Permission::AccessExec, "/exec/{id}/start", start)
        .post(Permission::AccessExec, "/exec/{id}/resize", resize)
        .get(Permission::AccessExec, "/exec/{id}/json", inspect)
}

async fn create(app: App, Name(id): Name, Json(body): Json<ExecBody>) -> RouteResult {
    if body.cmd.as_ref().is_none_or(Vec::is_empty) {
        return Err(ApiError::bad_request("No exec command specified"));
    }
    Ok(respond::json(StatusCode::CREATED, &app.engine.create_exec(&id, body).await?))
}

async fn start(app: App, Name(id): Name, hijack: Hijack, Json(body): Json<ExecStart>) -> RouteResult {
    let session = app.engine.start_exec(&id, body).await?;
    Ok(session.map_or_else(respond::empty, |session| hijack.into_response(session)))
}

async fn resize(app: App, Name(id): Name, query: Query) -> RouteResult {
    app.engine.resize_exec(&id, super::container::terminal_size(&query)?).await?;
    Ok(respond::empty())
}

async fn inspect(app: App, Name(id): Name) -> RouteResult {
    Ok(respond::ok(&app.engine.exec(&id).await?))
}
