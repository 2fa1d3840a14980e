//! Binding replicas to a node's copy of a volume.

use axum::extract::State;
use control::BindRequest;
use model::UserRole;
use serde_json::json;

use super::route_roles::Routes;
use super::volume_nodes::{VolumeClient, api_error};
use crate::request::{App, Name, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().post(UserRole::Admin, "/drover/volumes/{name}/bind", bind)
}

async fn bind(State(app): State<App>, Name(name): Name, query: Query) -> RouteResult {
    let control = app.control()?;
    let nodes = VolumeClient::new(&app, control.clone());
    let (node, from) = (query.text("node").to_owned(), query.text("from").to_owned());
    let request = BindRequest { name, node, from, force: query.flag("force") };
    let warnings = control.bind_volume(&nodes, &request).await.map_err(api_error)?;
    Ok(respond::ok(&json!({"Warnings": warnings})))
}
