//! Routes with which a manager transfers a volume between nodes, in passes that send only differences.

use axum::body::Body;
use engine::{TransferPass, Writers};
use engine_json::container::VolumeImported;
use model::VolumeId;

use super::route_table::Routes;
use super::standby;
use super::volume_archive::parse_import_options;
use crate::ApiError;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult, body_stream};
use crate::respond;

pub(super) fn routes() -> Routes {
    Routes::default()
        .post(Permission::Administer, "/drover/volumes/{name}/transfer/seed", seed)
        .post(Permission::Administer, "/drover/volumes/{name}/transfer/index", load_index)
        .post(Permission::Administer, "/drover/volumes/{name}/transfer/send", send)
        .post(Permission::Administer, "/drover/volumes/{name}/transfer/receive", receive)
        .delete(Permission::Administer, "/drover/volumes/{name}/transfer", cancel)
}

async fn seed(app: App, Name(name): Name, query: Query) -> RouteResult {
    let (transfer, standby) = (required_id(&query, "transfer")?, standby::parse_id(query.text("standby"))?);
    Ok(respond::archive("application/octet-stream", app.engine.seed_transfer(name, transfer, standby).await?))
}

async fn load_index(app: App, Name(name): Name, query: Query, body: Body) -> RouteResult {
    let (transfer, index) = (required_id(&query, "transfer")?, body_stream(body));
    app.engine.load_transfer_index(name, transfer, index).await?;
    Ok(respond::no_content())
}

async fn send(app: App, Name(name): Name, query: Query) -> RouteResult {
    let (pass, source) = (parse_pass(name, &query)?, required_id(&query, "id")?);
    Ok(respond::archive("application/octet-stream", app.engine.send_volume_changes(pass, source).await?))
}

async fn receive(app: App, Name(name): Name, query: Query, body: Body) -> RouteResult {
    let (pass, labels) = (parse_pass(name, &query)?, parse_import_options(&query)?.labels);
    let imported = VolumeImported { id: pass.id.to_string(), warnings: Vec::new() };
    app.engine.receive_volume_changes(pass, labels, body_stream(body)).await?;
    Ok(respond::ok(&imported))
}

async fn cancel(app: App, query: Query) -> RouteResult {
    app.engine.discard_volume_transfer(required_id(&query, "transfer")?).await;
    Ok(respond::no_content())
}

fn parse_pass(name: String, query: &Query) -> Result<TransferPass, ApiError> {
    let writers = if query.flag("last") { Writers::Suspended } else { Writers::Running };
    Ok(TransferPass { name, id: required_id(query, "transfer")?, writers })
}

fn required_id(query: &Query, parameter: &'static str) -> Result<VolumeId, ApiError> {
    let id = query.text(parameter).parse::<VolumeId>();
    id.map_err(|error| ApiError::bad_request(format!("invalid parameter {parameter}: {error}")))
}
