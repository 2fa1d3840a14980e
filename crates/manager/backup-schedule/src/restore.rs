//! The backups of the cluster's target, as the source of restores.

use control::{BackupSource, Control, CutoverProgress, ErrorKind, NewCopy};
use model::{BackupMode, BackupTarget, CutoverStep, RestoredVolume, STACK_LABEL, TaskId};
use node_client::backup::{IMAGE_REPOSITORY, RestoreDump, RestoreVolume, TaskCommand};
use node_client::{NodeClient, VolumeClient};
use store::{BackupGroup, View};

use crate::restore_plan::{RemovedStack, Scope};
use crate::{
    BackupSelector, Backups, Error, Manifest, SavedMode, SavedVolume, Step, is_damage, record_damage,
};

/// The source of restores. Nodes read the data from the target.
pub struct RestoreSource {
    backups: Backups,
    control: Control,
    nodes: VolumeClient,
}

impl RestoreSource {
    pub fn new(backups: Backups, control: Control, nodes: NodeClient) -> Self {
        Self { backups, control, nodes: VolumeClient(nodes) }
    }

    /// Returns a backup with its target. The last listing has it, unless another manager has chosen it.
    async fn find(&self, id: &str) -> Result<(BackupTarget, Manifest), control::Error> {
        let missing = || control::Error::not_found("backup", id);
        let target = self.control.view().backup_target().cloned().ok_or_else(missing)?;
        let mut found = self.backups.cache.borrow().values().find(|manifest| manifest.id == id).cloned();
        if found.is_none() {
            found = self.backups.list(&target).await?.into_iter().find(|manifest| manifest.id == id);
        }
        Ok((target, found.ok_or_else(missing)?))
    }

    /// Converts the result of a node, and records the damage that it has found.
    async fn finish(
        &self,
        copy: NewCopy<'_>,
        (target, repository): (&BackupTarget, &str),
        result: Result<(), node_client::Error>,
    ) -> Result<(), control::Error> {
        let Err(error) = result else { return Ok(()) };
        if is_damage(&error)
            && let Err(error) = record_damage(&self.control, target, repository).await
        {
            tracing::warn!(%error, repository, "cannot record the damage of a repository");
        }
        Err(self.nodes.operation_error(copy.node, &error))
    }
}

#[async_trait::async_trait]
impl BackupSource for RestoreSource {
    async fn create(
        &self,
        copy: NewCopy<'_>,
        name: &str,
        progress: CutoverProgress<'_>,
    ) -> Result<(), control::Error> {
        let (target, manifest) = self.find(copy.backup).await?;
        let saved =
            manifest.volume(&copy.volume.source).map(|it| redirect(&self.control.view(), it, copy.volume));
        // A request names a repository even for an empty volume.
        let any = saved.as_ref().or(manifest.volumes().first());
        let repository = &any.ok_or_else(|| control::Error::not_found("volume", name))?.repository;
        let files = saved.as_ref().filter(|saved| !matches!(saved.mode, SavedMode::Command { .. }));
        let volume = RestoreVolume {
            // The node resolves a path, and names the copy beside it.
            name: if model::is_host_directory(name) { &copy.volume.name } else { name }.to_owned(),
            id: copy.id.to_string(),
            labels: saved.as_ref().map(|saved| saved.labels.clone()).unwrap_or_default(),
            repository: self.backups.repository(&target, repository).await?,
            snapshot: files.map(|saved| saved.snapshot.clone()),
        };
        let report = |step: Step| progress(to_step(Step { subject: copy.volume.name.clone(), ..step }));
        let result = self.nodes.0.restore_volume(copy.node, volume, &report).await;
        self.finish(copy, (&target, repository), result).await
    }

    async fn load(
        &self,
        copy: NewCopy<'_>,
        task: TaskId,
        progress: CutoverProgress<'_>,
    ) -> Result<(), control::Error> {
        let ((target, manifest), view, name) =
            (self.find(copy.backup).await?, self.control.view(), &copy.volume.name);
        let saved =
            manifest.volume(&copy.volume.source).ok_or_else(|| control::Error::not_found("volume", name))?;
        let RestoreCommand { script, origin } = restore_command(&view, &redirect(&view, saved, copy.volume))
            .ok_or_else(|| control::Error::not_found("restore command of volume", name))?;
        progress(CutoverStep::new(name, &format!("running {origin}")));
        let dump = RestoreDump {
            name: name.clone(),
            id: copy.id.to_string(),
            repository: self.backups.repository(&target, &saved.repository).await?,
            snapshot: saved.snapshot.clone(),
            command: TaskCommand {
                task: task.to_string(),
                arguments: vec!["sh".into(), "-c".into(), script],
            },
        };
        let report = |step: Step| progress(to_step(Step { subject: name.clone(), ..step }));
        let result = self.nodes.0.restore_dump(copy.node, dump, &report).await;
        let result = result.map_err(|error| crate::dump_error::mask(error, &view, &[task]));
        let result = self.finish(copy, (&target, &saved.repository), result).await;
        result
            .map_err(|error| control::Error::new(error.kind, format!("load the dump with {origin}: {error}")))
    }

    async fn restore_images(
        &self,
        backup: &str,
        progress: CutoverProgress<'_>,
    ) -> Result<(), control::Error> {
        let (target, manifest) = self.find(backup).await?;
        let Some(state) = manifest.state().filter(|state| !state.images.is_empty()) else { return Ok(()) };
        let repository = self.backups.repository(&target, IMAGE_REPOSITORY).await?;
        let (view, report) = (self.control.view(), |step| progress(to_step(step)));
        let result = self.nodes.0.restore_all_images(&view, &repository, &state.images, &report).await;
        self.control.retry_all_keepers().await?;
        result.map_err(|error| {
            control::Error::new(node_client::operation_kind(&error), format::error_chain(&error))
        })
    }

    async fn read_state(&self, backup: &str) -> Result<View, control::Error> {
        let (target, manifest) = self.find(backup).await?;
        Ok(self.backups.read_state(&target, &manifest).await?.state)
    }
}

impl Backups {
    /// Reads the newest state that `at` allows and that has the stack of a scope, if that stack is removed.
    pub async fn find_removed_stack(
        &self,
        view: &View,
        manifests: &[Manifest],
        scope: &Scope,
        at: &BackupSelector,
    ) -> Result<Option<RemovedStack>, Error> {
        let Scope::Stack(name) = scope else { return Ok(None) };
        for manifest in RemovedStack::candidates(view, manifests, name, at) {
            let state = self.read_state(view.backup_target().ok_or(Error::NoTarget)?, manifest).await?.state;
            if !control::is_stack_removed(&state, name) {
                return Ok(Some(RemovedStack { name: name.clone(), manifest: manifest.clone(), state }));
            }
        }
        Ok(None)
    }
}

impl From<Error> for control::Error {
    fn from(error: Error) -> Self {
        Self::new(ErrorKind::FailedPrecondition, format::error_chain(&error))
    }
}

fn to_step(Step { subject, action, done_bytes, total_bytes }: Step) -> CutoverStep {
    CutoverStep { subject, action, done_bytes, total_bytes }
}

/// Returns a saved volume as if it were a backup of the volume that gets its content, which may be of another stack.
fn redirect(view: &View, saved: &SavedVolume, volume: &RestoredVolume) -> SavedVolume {
    let RestoredVolume { name, replicas, dump_service, source: _, adoption: _ } = volume.clone();
    let mode = dump_service.map_or(saved.mode.clone(), |service| SavedMode::Command { service });
    let mut labels = saved.labels.clone();
    if name != saved.name {
        labels.retain(|_, value| {
            Some(&*value) != saved.labels.get(STACK_LABEL) && Some(&*value) != saved.stack.as_ref()
        });
        let stack = replicas.keys().find_map(|service| view.service_by_name(service)?.spec.stack());
        labels.extend(stack.map(|stack| (STACK_LABEL.to_owned(), stack.to_owned())));
    }
    SavedVolume { name, replicas, mode, labels, ..saved.clone() }
}

/// The shell command that loads a dump.
pub struct RestoreCommand {
    pub script: String,
    /// Its description in messages, since the script may contain a password.
    pub origin: String,
}

/// Prefers the present command of the service, since a mistake in the saved one shows only in a restore.
pub fn restore_command(view: &View, saved: &SavedVolume) -> Option<RestoreCommand> {
    let SavedMode::Command { service } = &saved.mode else { return None };
    let copies = BackupGroup::all(view).into_iter().flat_map(|group| group.copies);
    let present = copies.filter(|copy| copy.name == saved.name).find_map(|copy| match copy.policy.mode {
        BackupMode::Command { service: own, restore_command, .. } => {
            restore_command.filter(|_| own == *service)
        }
        BackupMode::Freeze | BackupMode::Live => None,
    });
    let (script, origin) = match present {
        Some(script) => (script, format!("the restore_command of service {service}")),
        None => (saved.restore_command.clone()?, "the restore_command in the backup".to_owned()),
    };
    Some(RestoreCommand { script, origin })
}

#[cfg(test)]
mod tests {
    use testkit::notation::parse;

    use super::*;

    fn dump(command: Option<&str>) -> SavedVolume {
        SavedVolume {
            name: "data".into(),
            mode: SavedMode::Command { service: "db".into() },
            restore_command: command.map(str::to_owned),
            ..SavedVolume::default()
        }
    }

    #[test]
    fn copy_under_another_name_loses_the_label_of_its_stack() {
        let saved =
            SavedVolume { labels: [(STACK_LABEL.to_owned(), "shop".to_owned())].into(), ..dump(None) };
        for (name, expected) in [("data", 1), ("staging_data", 0)] {
            let volume = RestoredVolume { name: name.into(), ..RestoredVolume::default() };

            assert_eq!(redirect(&parse("node a"), &saved, &volume).labels.len(), expected, "{name}");
        }
    }

    #[test]
    fn present_restore_command_replaces_the_saved_one() {
        for (label, saved, expected) in [
            ("drover.backup.restore_command=new", Some("old"), Some("new")),
            ("drover.backups.data.restore_command=new", None, Some("new")),
            ("", Some("old"), Some("old")),
            ("", None, None),
        ] {
            let view = parse(&format!(
                "node a down | db volume=data drover.backup.command=dump {label} | bound data a:x=db.1"
            ));

            let script = restore_command(&view, &dump(saved)).map(|it| it.script);

            assert_eq!(script.as_deref(), expected, "{label}");
        }
    }
}
