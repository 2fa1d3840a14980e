//! Routes for one-off tasks. Clients attach to their containers as to those of other tasks.

use control::{OneOffAction, OneOffCommand};
use engine_json::{OneOffCreated, OneOffRequest};
use http::StatusCode;

use super::route_table::Routes;
use crate::permission::Permission;
use crate::request::{App, Json, Name, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Write, "/drover/services/{id}/exec", create)
        .post(Permission::Write, "/drover/tasks/{id}/start", start)
        .post(Permission::Renew, "/drover/tasks/{id}/renew", renew)
        .delete(Permission::Write, "/drover/tasks/{id}", remove)
}

async fn create(app: App, Name(service): Name, Json(body): Json<OneOffRequest>) -> RouteResult {
    let OneOffRequest { cmd, entrypoint, env, user, working_dir, tty, open_stdin, slot } = body;
    let command = OneOffCommand { args: cmd, entrypoint, env, user, dir: working_dir, tty, open_stdin, slot };
    let id = app.control()?.create_one_off(&service, &command).await?.to_string();
    Ok(respond::json(StatusCode::CREATED, &OneOffCreated { id }))
}

async fn start(app: App, Name(id): Name) -> RouteResult {
    app.control()?.update_one_off(&id, OneOffAction::Start).await?;
    Ok(respond::no_content())
}

async fn renew(app: App, Name(id): Name) -> RouteResult {
    app.control()?.update_one_off(&id, OneOffAction::Renew).await?;
    Ok(respond::no_content())
}

async fn remove(app: App, Name(id): Name) -> RouteResult {
    app.control()?.update_one_off(&id, OneOffAction::Remove).await?;
    Ok(respond::no_content())
}
