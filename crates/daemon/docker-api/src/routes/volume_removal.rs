//! The removal of volumes: on this host, on the node that has a name, and of a whole stack.

use control::{ErrorKind, InUsePolicy};
use engine_json::container::{Volume, VolumesRemoved};
use node_client::VolumeClient;

use super::route_table::Routes;
use super::volume_move::api_error;
use crate::permission::Permission;
use crate::request::{App, Name, Query, RouteResult};
use crate::{ApiError, LocalState, Status, respond};

pub(super) fn routes() -> Routes {
    Routes::default()
        .delete(Permission::Administer, "/volumes/{name}", remove)
        // Extensions to Docker's API.
        .post(Permission::Administer, "/drover/volumes/{name}/remove", remove_in_cluster)
        .post(Permission::Write, "/drover/stacks/{name}/remove-volumes", remove_of_stack)
}

async fn remove(app: App, Name(name): Name, query: Query) -> RouteResult {
    if query.flag("locate") && app.backend.control().is_some() {
        return remove_in_cluster(app, Name(name), query).await;
    }
    remove_here(&app, &name, &query).await?;
    Ok(respond::no_content())
}

async fn remove_here(app: &App, name: &str, query: &Query) -> Result<(), ApiError> {
    if !query.flag("discard")
        && let Ok(volume) = app.engine.volume(name).await
    {
        if let Some(services) = volume.status.get(Volume::SERVICES) {
            return Err(ApiError::new(Status::Conflict, Volume::refusal(name, services)));
        }
        check_users_are_known(app)?;
    }
    Ok(app.engine.remove_volume(name, query.flag("force")).await?)
}

/// Refuses to remove named volumes on a member of a cluster whose agent does not run.
pub(super) fn check_users_are_known(app: &App) -> Result<(), ApiError> {
    match app.backend.membership().state {
        LocalState::Inactive | LocalState::Active => Ok(()),
        state @ (LocalState::Pending | LocalState::Locked | LocalState::Error) => {
            let message = format!(
                "this node does not know which volumes services use while its state is {}; `drover volume rm --discard \
                 NAME` deletes one nevertheless",
                state.as_str()
            );
            Err(ApiError::new(Status::Conflict, message))
        }
    }
}

async fn remove_in_cluster(app: App, Name(name): Name, query: Query) -> RouteResult {
    let (control, nodes) = (app.control()?, VolumeClient(app.nodes.clone()));
    let is_here = app.engine.volume(&name).await.is_ok();
    let own = app.backend.membership().node.filter(|_| is_here);
    let found = control.locate_volume(&nodes, &name, query.text("node"), own).await.map_err(api_error)?;
    let mut result = VolumesRemoved::default();
    match found.filter(|node| Some(*node) != own) {
        None => remove_here(&app, &name, &query).await?,
        Some(node) => {
            let used = if query.flag("discard") { InUsePolicy::Discard } else { InUsePolicy::Refuse };
            match control.remove_volume(&nodes, &name, node, used).await {
                Ok(warning) => result.warnings.extend(warning),
                Err(error) if error.kind == ErrorKind::NotFound && query.flag("force") => {}
                Err(error) => return Err(api_error(error)),
            }
        }
    }
    Ok(respond::ok(&result))
}

async fn remove_of_stack(app: App, Name(stack): Name) -> RouteResult {
    let nodes = VolumeClient(app.nodes.clone());
    Ok(respond::ok(&app.control()?.remove_stack_volumes(&nodes, &stack).await.map_err(api_error)?))
}
