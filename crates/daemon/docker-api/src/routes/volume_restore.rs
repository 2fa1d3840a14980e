//! Restoring volumes from a backup.

mod choice;
mod request;

use std::collections::BTreeMap;

use backup_schedule::{Backups, Manifest, SavedMode, SavedVolume};
use control::{
    BackupContent, Control, CutoverProgress, CutoverStep, Error, ErrorKind, Restored, VolumeBackup,
    VolumeRestore,
};
use engine_json::{Time, VolumeRevert};
use model::{BackupTarget, NodeId, TaskId, VolumeId};
use node_client::VolumeClient;
use node_client::backup::{Progress, RestoreDump, RestoreVolume, TaskCommand};
use store::View;

use self::choice::{RestoreCommand, restore_command};
pub(super) use self::request::{Request, describe_restore};
use super::backup_target::{configured, current_view};
use super::route_table::Routes;
use super::volume_move::{api_error, to_progress};
use crate::api_http::operation::{self, OnDisconnect};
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
    let mut entries = describe_restore(&view, &manifest, &request.new_name);
    if request.new_name.is_empty() {
        let node = to_request(&view, &manifest, &request.node)?.destination(&view, Time::now().into());
        let node = view.node(node.map_err(api_error)?).map(|node| node.name()).unwrap_or_default();
        for entry in entries.iter_mut().filter(|entry| !entry.details.is_empty()) {
            entry.details = format!("{} on node {node}", entry.details);
        }
    } else {
        check_not_dump(&manifest.volumes()[0])?;
    }
    Ok(respond::ok(&entries))
}

async fn restore(app: App, Name(name): Name, query: Query) -> RouteResult {
    let (request, view) = (Request::new(name, &query)?, current_view(&app).await?);
    let target = configured(&view)?.clone();
    request.check(&view)?;
    // A user who has chosen the wrong backup can interrupt the command.
    Ok(operation::respond(OnDisconnect::Cancel, move |reporter| async move {
        let report = move |step: CutoverStep| reporter.report(to_progress(step));
        let manifest = &request.choose(&app, &target).await?;
        let (Request { name, node, new_name, .. }, saved) = (request, &manifest.volumes()[0]);
        let source = format!(
            "backup {} of {:.19}Z from node {}",
            manifest.id,
            manifest.instant.to_fixed_width(),
            saved.host
        );
        report(CutoverStep::new(&name, &format!("reading {source}")));
        let (names, restored) = if new_name.is_empty() {
            (volume_names(manifest), restore_backup(&app, &target, manifest, &node, &report).await?)
        } else {
            check_not_dump(saved)?;
            let content = Content::new(&app, &target, manifest, &report)?;
            let request = VolumeRestore { volumes: Vec::new(), host: saved.host.clone(), node };
            let restored = app.control()?.restore_volume_as(&name, &content, &request, &new_name).await;
            (new_name, restored.map_err(api_error)?)
        };
        let summary = format!("restored {names} on node {}: {source}", restored.node);
        wait_for_replicas(&app.control()?, &names, summary, restored, &report).await
    }))
}

async fn revert(app: App, Json(VolumeRevert { node, copies }): Json<VolumeRevert>) -> RouteResult {
    let (control, nodes) = (app.control()?, VolumeClient(app.nodes.clone()));
    if copies.is_empty() {
        return Err(ApiError::bad_request("name the former copies that a restore has printed"));
    }
    Ok(operation::respond(OnDisconnect::Cancel, move |reporter| async move {
        let report = move |step: CutoverStep| reporter.report(to_progress(step));
        let reverted = control.revert_volumes(&nodes, &node, &copies, &report).await.map_err(api_error)?;
        let names = copies.join(", ");
        let summary = format!("returned to {names} on node {}", reverted.node);
        wait_for_replicas(&control, &names, summary, reverted, &report).await
    }))
}

/// Returns the lines for the user, once the replicas of the volumes with these names run.
async fn wait_for_replicas(
    control: &Control,
    names: &str,
    summary: String,
    Restored { notes, mut replicas, .. }: Restored,
    progress: CutoverProgress<'_>,
) -> Result<Vec<String>, ApiError> {
    let mut lines = [vec![summary], notes].concat();
    lines.extend(replicas.remove_blocked(&control.view()));
    match control.wait_for_replicas(&replicas, names, progress).await {
        Ok(()) => Ok(lines),
        Err(error) => Err(ApiError::new(Status::Conflict, format!("{}; but {error}", lines.join("; ")))),
    }
}

/// Restores all volumes of a backup on one node, which is chosen if `node` is empty.
pub(super) async fn restore_backup(
    app: &App,
    target: &BackupTarget,
    manifest: &Manifest,
    node: &str,
    progress: CutoverProgress<'_>,
) -> Result<Restored, ApiError> {
    let request = to_request(&current_view(app).await?, manifest, node)?;
    let content = Content::new(app, target, manifest, progress)?;
    app.control()?.restore_volumes(&content.nodes, &content, &request, progress).await.map_err(api_error)
}

fn volume_names(manifest: &Manifest) -> String {
    Vec::from_iter(manifest.volumes().iter().map(|saved| saved.name.as_str())).join(", ")
}

fn to_request(view: &View, manifest: &Manifest, node: &str) -> Result<VolumeRestore, ApiError> {
    let mut request = VolumeRestore { volumes: Vec::new(), host: String::new(), node: node.to_owned() };
    for saved in manifest.volumes() {
        let dump_service = match &saved.mode {
            SavedMode::Freeze | SavedMode::Live => None,
            SavedMode::Command { .. } if restore_command(view, saved).is_none() => {
                return Err(dump_error(saved, "which needs a restore_command in the policy of its service"));
            }
            SavedMode::Command { service } => Some(service.clone()),
        };
        request.host.clone_from(&saved.host);
        request.volumes.push(VolumeBackup {
            name: saved.name.clone(),
            replicas: saved.replicas.clone(),
            dump_service,
        });
    }
    Ok(request)
}

fn check_not_dump(saved: &SavedVolume) -> Result<(), ApiError> {
    match saved.mode {
        SavedMode::Command { .. } => Err(dump_error(saved, "which only its service can load")),
        SavedMode::Freeze | SavedMode::Live => Ok(()),
    }
}

fn dump_error(saved: &SavedVolume, reason: &str) -> ApiError {
    let name = &saved.name;
    let message =
        format!("the backup of volume {name} is a dump, {reason}: `drover backup cat {name}` prints it");
    ApiError::new(Status::Conflict, message)
}

/// The data of a backup, which nodes read from the target.
struct Content<'a> {
    backups: Backups,
    control: Control,
    nodes: VolumeClient,
    target: &'a BackupTarget,
    manifest: &'a Manifest,
    progress: CutoverProgress<'a>,
}

impl<'a> Content<'a> {
    fn new(
        app: &App,
        target: &'a BackupTarget,
        manifest: &'a Manifest,
        progress: CutoverProgress<'a>,
    ) -> Result<Self, ApiError> {
        Ok(Self {
            backups: app.backend.backups()?,
            control: app.control()?,
            nodes: VolumeClient(app.nodes.clone()),
            target,
            manifest,
            progress,
        })
    }

    /// Converts the result of a node, and records the damage that it has found.
    async fn finish(
        &self,
        node: NodeId,
        repository: &str,
        result: Result<(), node_client::Error>,
    ) -> Result<(), Error> {
        let Err(error) = result else { return Ok(()) };
        if backup_schedule::is_damage(&error)
            && let Err(error) = backup_schedule::record_damage(&self.control, self.target, repository).await
        {
            tracing::warn!(%error, repository, "cannot record the damage of a repository");
        }
        Err(self.nodes.call_error(node, &error))
    }

    fn report(&self, name: &str, progress: Progress) {
        let Progress { subject: _, action, done_bytes, total_bytes } = progress;
        (self.progress)(CutoverStep { subject: name.to_owned(), action, done_bytes, total_bytes });
    }
}

#[async_trait::async_trait]
impl BackupContent for Content<'_> {
    async fn create(&self, name: &str, node: NodeId, id: VolumeId, new_name: &str) -> Result<(), Error> {
        let saved = self.manifest.volume(name);
        // A request names a repository even for an empty volume.
        let source =
            saved.or(self.manifest.volumes().first()).ok_or_else(|| Error::not_found("volume", name))?;
        let repository = self
            .backups
            .repository(self.target, &source.repository)
            .await
            .map_err(|error| target_error(&error))?;
        let files = saved.filter(|saved| !matches!(saved.mode, SavedMode::Command { .. }));
        let volume = RestoreVolume {
            // The node resolves a path, and names the copy beside it.
            name: if model::is_host_directory(new_name) { name } else { new_name }.to_owned(),
            id: id.to_string(),
            labels: saved.map_or_else(BTreeMap::new, |saved| saved.labels.clone()),
            repository,
            snapshot: files.map(|saved| saved.snapshot.clone()),
        };
        let report = |progress: Progress| self.report(name, progress);
        let result = self.nodes.0.restore_volume(node, volume, &report).await;
        self.finish(node, &source.repository, result).await
    }

    async fn load(&self, name: &str, node: NodeId, id: VolumeId, task: TaskId) -> Result<(), Error> {
        let saved = self.manifest.volume(name).ok_or_else(|| Error::not_found("volume", name))?;
        let RestoreCommand { script, origin } = restore_command(&self.control.view(), saved)
            .ok_or_else(|| Error::not_found("restore command of volume", name))?;
        let repository = self
            .backups
            .repository(self.target, &saved.repository)
            .await
            .map_err(|error| target_error(&error))?;
        (self.progress)(CutoverStep::new(name, &format!("running {origin}")));
        let command =
            TaskCommand { task: task.to_string(), arguments: vec!["sh".into(), "-c".into(), script] };
        let dump = RestoreDump {
            name: name.to_owned(),
            id: id.to_string(),
            repository,
            snapshot: saved.snapshot.clone(),
            command,
        };
        let report = |progress: Progress| self.report(name, progress);
        let result = self.nodes.0.restore_dump(node, dump, &report).await;
        self.finish(node, &saved.repository, result).await.map_err(|error| {
            Error::new(error.kind, format!("load the dump with {origin}: {}", error.message))
        })
    }
}

fn target_error(error: &backup_schedule::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format::error_chain(error))
}
