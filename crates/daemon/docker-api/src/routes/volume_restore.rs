//! Restoring volumes from a backup or a standby.

use backup_schedule::restore_plan::{VolumeRequest, describe_restore};
use control::{OperationClient, Restored};
use engine_json::{Time, VolumeRevert};
use model::{CutoverStep, NodeId, VolumeAction, VolumeRestore};
use node_client::VolumeClient;
use store::View;

use super::backup_target::{configured, current_view};
use super::recovery::parse_at;
use super::route_table::Routes;
use super::takeover::{self, FormerNode};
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

pub(super) fn parse_request(name: String, query: &Query, view: &View) -> Result<VolumeRequest, ApiError> {
    let [from, node, new_name, into] = ["from", "node", "as", "into"].map(|key| query.text(key).to_owned());
    let (at, is_only) = (parse_at(query.text("at"))?, query.flag("only"));
    let request = VolumeRequest { name, at, from, node, new_name, into, is_only };
    request.check(view).map_err(api_error)?;
    Ok(request)
}

/// Returns the node that a restore would use now, unless a container there prevents it.
pub(super) async fn destination(
    app: &App,
    view: &View,
    restore: &VolumeRestore,
) -> Result<NodeId, control::Error> {
    let node = control::restore_destination(view, restore, Time::now().into())?;
    let names = Vec::from_iter(restore.volumes.iter().map(|volume| volume.name.as_str()));
    control::check_containers(&VolumeClient(app.nodes.clone()), view, &names, node).await?;
    Ok(node)
}

async fn preview(app: App, Name(name): Name, query: Query) -> RouteResult {
    let view = current_view(&app).await?;
    let request = parse_request(name, &query, &view)?;
    if let Some(planned) = takeover::plan(&app, &view, &request).await? {
        return Ok(respond::ok(&takeover::preview(&view, &planned)));
    }
    let (manifests, unreadable) = app.backend.backups()?.list_all(configured(&view)?).await?;
    let manifest = request.choose(&view, &manifests, &unreadable).map_err(api_error)?;
    let restore = request.to_restore(&view, &manifest).map_err(api_error)?;
    let node = destination(&app, &view, &restore).await.map_err(api_error)?;
    Ok(respond::ok(&describe_restore(&view, &manifest, &restore, node)))
}

async fn restore(app: App, Name(name): Name, query: Query) -> RouteResult {
    let view = current_view(&app).await?;
    let request = parse_request(name, &query, &view)?;
    let former_node = if query.flag("retire") { FormerNode::Retired } else { FormerNode::Kept };
    if let Some(planned) = takeover::plan(&app, &view, &request).await? {
        return Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
            takeover::run(&app, &planned, former_node, &reporter).await
        }));
    }
    // The user has confirmed the age of a standby, not that of a backup.
    if former_node == FormerNode::Retired {
        let message = format!("no standby can take over volume {} any more", request.name);
        return Err(ApiError::new(Status::Conflict, message));
    }
    let target = configured(&view)?.clone();
    Ok(operation::respond(OnDisconnect::Continue, move |reporter| async move {
        let (manifests, unreadable) = app.backend.backups()?.list_all(&target).await?;
        let view = current_view(&app).await?;
        let manifest = &request.choose(&view, &manifests, &unreadable).map_err(api_error)?;
        let (id, instant, host) =
            (&manifest.id, manifest.instant.to_fixed_width(), &manifest.volumes()[0].host);
        let source = format!("backup {id} of {instant:.19}Z from node {host}");
        reporter.report(to_progress(CutoverStep::new(&request.name, &format!("reading {source}"))));
        let restore = request.to_restore(&view, manifest).map_err(api_error)?;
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
