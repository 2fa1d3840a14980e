//! Binding replicas to a node's copy of a volume.

use control::BindRequest;
use node_client::VolumeClient;
use serde_json::json;

use super::route_table::Routes;
use super::volume_move::api_error;
use crate::forward::node_client;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::{ApiError, respond};

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Administer, "/drover/volumes/{name}/bind", bind)
}

async fn bind(app: App, Name(name): Name, query: Query) -> RouteResult {
    let (node, from) = (query.text("node").to_owned(), query.text("from").to_owned());
    let request = BindRequest { name, node, from, force: query.flag("force") };
    Ok(respond::ok(&json!({"Warnings": bind_volume(&app, &request).await?})))
}

/// Returns the warnings.
pub(super) async fn bind_volume(app: &App, request: &BindRequest) -> Result<Vec<String>, ApiError> {
    let nodes = VolumeClient(node_client(app.backend.clone()));
    app.control()?.bind_volume(&nodes, request).await.map_err(api_error)
}
