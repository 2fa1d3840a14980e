//! Restoring volumes from a backup.

mod request;

use control::{OperationClient, Restored};
use engine_json::VolumeRevert;
use model::{CutoverStep, VolumeAction, VolumeRestore};

pub(super) use self::request::{Request, describe_restore, to_entry, to_restore};
use super::backup_target::{configured, current_view};
use super::route_table::Routes;
use super::volume_move::{api_error, client_state, to_progress};
use crate::api_http::operation::{self, OnDisconnect, Reporter};
use crate::permission::Permission;
use crate::request::{App, Json, Name, Query, RouteResult};
use crate::{ApiError, Status, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        .get(Permission::Administer, "/drover/volumes/{name}/restore", preview)
        .post(Permission::Administer, "/drover/volumes/{name}/restore", restore)
        .post(Permission::Administer, "/drover/volumes/revert", revert)
}

async fn preview(app: App, Name(name): Name, query: Query) -> RouteResult {
    let (request, view) = (Request::new(name, &query)?, current_view(&app).await?);
    request.check(&view)?;
    let manifest = request.choose(&app, configured(&view)?).await?;
    let restore = request.to_restore(&view, &manifest)?;
    Ok(respond::ok(&describe_restore(&app, &view, &manifest, &restore).await?))
}

async fn restore(app: App, Name(name): Name, query: Query) -> RouteResult {
    let (request, view, control) = (Request::new(name, &query)?, current_view(&app).await?, app.control()?);
    let target = configured(&view)?.clone();
    request.check(&view)?;
    Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
        let manifest = &request.choose(&app, &target).await?;
        let (id, instant, host) =
            (&manifest.id, manifest.instant.to_fixed_width(), &manifest.volumes()[0].host);
        let source = format!("backup {id} of {instant:.19}Z from node {host}");
        reporter.report(to_progress(CutoverStep::new(&request.name, &format!("reading {source}"))));
        let restore = request.to_restore(&control.view(), manifest)?;
        let names = VolumeAction::Restore(restore.clone()).volume_names().join(", ");
        run(&app, restore, &reporter, &names, |node| format!("restored {names} on node {node}: {source}"))
            .await
    }))
}

async fn revert(app: App, Json(VolumeRevert { node, copies }): Json<VolumeRevert>) -> RouteResult {
    let _is_manager = app.control()?;
    if copies.is_empty() {
        return Err(ApiError::bad_request("name the former copies that a restore has printed"));
    }
    Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
        let restore =
            control::revert_request(&current_view(&app).await?, &node, &copies).map_err(api_error)?;
        let names = copies.join(", ");
        run(&app, restore, &reporter, &names, |node| format!("returned to {names} on node {node}")).await
    }))
}

/// Executes a restore, and returns the lines for the user once its replicas run. `summary` gets the name of the node.
async fn run(
    app: &App,
    restore: VolumeRestore,
    reporter: &Reporter,
    subject: &str,
    summary: impl FnOnce(&str) -> String,
) -> Result<Vec<String>, ApiError> {
    let progress = |step: CutoverStep| reporter.report(to_progress(step));
    // A user who has chosen the wrong backup can interrupt the command.
    let state = || client_state(app, reporter, OnDisconnect::Cancel);
    let (control, client) = (app.control()?, OperationClient { progress: &progress, state: &state });
    let Restored { node, notes, mut replicas } =
        control.restore_volumes(restore, client).await.map_err(api_error)?;
    let mut lines = [vec![summary(&node)], notes].concat();
    lines.extend(replicas.remove_blocked(&control.view()));
    match control.wait_for_replicas(&replicas, subject, &progress).await {
        Ok(()) => Ok(lines),
        Err(error) => Err(ApiError::new(Status::Conflict, format!("{}; but {error}", lines.join("; ")))),
    }
}
