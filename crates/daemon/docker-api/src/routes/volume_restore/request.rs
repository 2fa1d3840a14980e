//! The backup and the volumes that a request for one volume means.

use std::path::Path;

use backup_schedule::{BackupSelector, Content, Manifest, SavedMode, SavedVolume};
use control::{VolumeBackup, find};
use engine_json::BackupEntry;
use model::{BackupTarget, is_host_directory};
use store::View;

use super::choice::describe_available;
use crate::request::{App, Query};
use crate::routes::backup_target::current_view;
use crate::routes::recovery::parse_at;
use crate::routes::volume_move::api_error;
use crate::{ApiError, Status};

/// The parameters of a request. Empty texts are absent.
pub struct Request {
    pub name: String,
    at: BackupSelector,
    from: String,
    pub node: String,
    /// The name of a new volume that gets the content.
    pub new_name: String,
    /// The name of another bound volume that gets the content.
    into: String,
    /// Whether the user wants the other bound volumes to stay as they are.
    is_only: bool,
    /// Whether the volumes that were saved with it are not read.
    pub is_alone: bool,
}

impl Request {
    pub fn new(name: String, query: &Query) -> Result<Self, ApiError> {
        let [from, node, new_name, into] =
            ["from", "node", "as", "into"].map(|key| query.text(key).to_owned());
        if is_host_directory(&new_name) || (!new_name.is_empty() && !into.is_empty()) {
            return Err(ApiError::bad_request("--as takes the name of a new volume, and excludes --into"));
        }
        let is_only = query.flag("only");
        let is_alone = is_only || !new_name.is_empty() || !into.is_empty();
        Ok(Self { name, at: parse_at(query.text("at"))?, from, node, new_name, into, is_only, is_alone })
    }

    /// Refuses a request that may mean several copies.
    pub fn check(&self, view: &View) -> Result<(), ApiError> {
        let name = &self.name;
        let has_several =
            view.volume_binding(name).is_some_and(|it| it.copies.len() > 1 || !it.displaced.is_empty());
        if has_several && self.from.is_empty() && !matches!(self.at, BackupSelector::Id(_)) {
            let message =
                format!("volume {name} has several copies: name the node of the saved one with --from");
            return Err(ApiError::new(Status::Conflict, message));
        }
        Ok(())
    }

    /// Returns the backup with the volumes that are restored, of which there is at least one.
    pub async fn choose(&self, app: &App, target: &BackupTarget) -> Result<Manifest, ApiError> {
        let Self { name, at, from, .. } = self;
        let (manifests, unreadable) = app.backend.backups()?.list_all(target).await?;
        let is_meant = |saved: &SavedVolume| from.is_empty() || saved.host == *from || saved.node == *from;
        let candidates = manifests.iter().filter(|manifest| manifest.volume(name).is_some_and(is_meant));
        let chosen = backup_schedule::choose(candidates, at).and_then(|it| Some((it, it.volume(name)?)));
        let Some((manifest, named)) = chosen else {
            let available = describe_available(&manifests, name);
            return Err(ApiError::not_found(format!("volume {name} has no such backup: {available}")));
        };
        backup_schedule::check_choice(manifest, at, &unreadable)?;
        let view = current_view(app).await?;
        let volumes = if self.is_only
            && let Some(nested) = view.volume_bindings().find(|it| is_inside(&it.name, name))
        {
            let message = format!("{name} contains {}, which returns with it: omit --only", nested.name);
            return Err(ApiError::new(Status::Conflict, message));
        } else if !self.into.is_empty() {
            vec![self.redirected(&view, named)?]
        } else if self.is_alone {
            vec![named.clone()]
        } else {
            present_group(&view, manifest, named)
        };
        Ok(Manifest { content: Content::Volumes(volumes), ..manifest.clone() })
    }

    /// Returns a saved volume as if it were a backup of the volume that gets its content.
    fn redirected(&self, view: &View, saved: &SavedVolume) -> Result<SavedVolume, ApiError> {
        let node = (!self.node.is_empty()).then(|| find::node(view, &self.node)).transpose();
        let node = node.map_err(api_error)?.map(|node| node.id);
        let replicas = control::bound_replicas(view, &self.into, node).map_err(api_error)?;
        let services = || replicas.keys().filter_map(|name| view.service_by_name(name)).map(|it| &it.spec);
        let mut redirected = SavedVolume { name: self.into.clone(), ..saved.clone() };
        // Stacks from one compose file have services with the same last word.
        if let SavedMode::Command { service } = &mut redirected.mode
            && let Some(own) =
                services().max_by_key(|it| it.name.rsplit('_').next() == service.rsplit('_').next())
        {
            service.clone_from(&own.name);
        }
        redirected.labels.retain(|_, value| Some(&*value) != saved.stack.as_ref());
        if let Some(stack) = services().find_map(|spec| spec.stack()) {
            redirected.labels.insert(model::STACK_LABEL.to_owned(), stack.to_owned());
        }
        Ok(SavedVolume { replicas, ..redirected })
    }
}

/// Returns the volumes of a backup, without those that now belong to other services than the named one does.
fn present_group(view: &View, manifest: &Manifest, named: &SavedVolume) -> Vec<SavedVolume> {
    let is_included = |saved: &&SavedVolume| {
        // A directory of data does not take the checkout along that contains it.
        let is_sibling =
            !is_inside(&named.name, &saved.name) && to_backup(saved).accompanies(&to_backup(named), view);
        saved.name == named.name || is_inside(&saved.name, &named.name) || is_sibling
    };
    manifest.volumes().iter().filter(is_included).cloned().collect()
}

/// Returns `true` for a host path below a directory.
fn is_inside(path: &str, directory: &str) -> bool {
    path != directory && Path::new(path).starts_with(directory)
}

fn to_backup(saved: &SavedVolume) -> VolumeBackup {
    VolumeBackup { name: saved.name.clone(), replicas: saved.replicas.clone(), dump_service: None }
}

/// Lists the volumes of a backup with what their restore does. `new_name` is empty unless a new volume gets the content.
pub fn describe_restore(view: &View, manifest: &Manifest, new_name: &str) -> Vec<BackupEntry> {
    let describe = |saved: &SavedVolume| {
        let services = to_backup(saved).services(view);
        let details = if !new_name.is_empty() {
            format!("creates volume {new_name}")
        } else if services.is_empty() {
            String::new()
        } else {
            format!("restarts {}", Vec::from_iter(services).join(", "))
        };
        BackupEntry {
            name: saved.name.clone(),
            id: manifest.id.clone(),
            run: manifest.run.clone(),
            node: saved.host.clone(),
            time: Some(manifest.instant),
            size_bytes: saved.size_bytes,
            details,
            ..BackupEntry::default()
        }
    };
    manifest.volumes().iter().map(describe).collect()
}
