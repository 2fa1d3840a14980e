//! Moving a volume to another node of the cluster.

use control::MoveRequest;

use super::route_table::Routes;
use super::volume_nodes::{VolumeClient, api_error};
use crate::ApiError;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default().post(Permission::Administer, "/drover/volumes/{name}/move", move_volume)
}

async fn move_volume(app: App, Name(name): Name, query: Query) -> RouteResult {
    let control = app.control()?;
    let nodes = VolumeClient::new(&app, control.clone());
    let request =
        MoveRequest { name, node: query.text("node").to_owned(), from: query.text("from").to_owned() };
    // It is completed even if the client disconnects, so that no leftover remains.
    let moved = tokio::spawn(async move { control.move_volume(&nodes, &request).await });
    moved.await.map_err(|error| ApiError::internal(error.to_string()))?.map_err(api_error)?;
    Ok(respond::empty())
}
