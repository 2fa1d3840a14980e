//! The volumes of tasks: bound copies, and mount options that follow the service.

use std::collections::BTreeMap;

use container::Phase;
use container_config::mounts::{Mount, MountSource, VolumeCreateOptions};
use volume::{CreateOptions, DRIVER, VolumeId};

use crate::create::check_bind_source;
use crate::engine::run_blocking;
use crate::events::{Action, EventSubject};
use crate::record::{Origin, Record};
use crate::{ContainerId, Engine, Error, TaskContainer};

impl Engine {
    /// Releases the volumes of a task that has ended. Without this, one that was never started would keep them until its
    /// removal.
    pub async fn release_task_volumes(&self, id: &ContainerId) {
        let phase = self.containers().status(id).map(|status| status.phase);
        if let (Ok(entry), Ok(Phase::Created | Phase::Exited(_))) = (self.entry(id), phase) {
            let record = entry.record().clone();
            self.volume_service().release(&record, record.id.to_string()).await;
            self.take_back_image_files(&record).await;
        }
    }

    /// Returns the names of the local volumes that a task is about to create, and makes them provisional.
    pub(crate) async fn begin_provisional_volumes(&self, task: &TaskContainer) -> Vec<String> {
        let local = task.mounts.iter().filter_map(request).filter(|(_, request)| request.options.is_empty());
        let mut names: Vec<String> =
            local.map(|(name, _)| name).chain(task.anonymous.slot_volume(&task.config.labels)).collect();
        names.retain(|name| !name.is_empty() && !task.volume_ids.contains_key(name));
        if names.is_empty() {
            return names;
        }
        let (volumes, id) = (self.volumes().clone(), task.id.to_string());
        run_blocking(move || names.into_iter().filter(|name| volumes.begin_provisional(name, &id)).collect())
            .await
    }

    /// Returns `true` if a container has created volumes that are still provisional.
    pub(crate) async fn has_provisional_volumes(&self, record: &Record) -> bool {
        let (volumes, creator) = (self.volumes().clone(), record.id.to_string());
        !record.mounts.is_empty() && run_blocking(move || volumes.has_provisional(&creator)).await
    }

    /// Confirms or abandons provisional volumes by the result of the creation of their container, and returns it.
    pub(crate) async fn end_provisional_volumes(
        &self,
        id: String,
        names: Vec<String>,
        created: Result<(), Error>,
    ) -> Result<(), Error> {
        if names.is_empty() {
            return created;
        }
        let engine = self.clone();
        run_blocking(move || {
            for name in names {
                if created.is_ok() {
                    engine.volumes().confirm(&name);
                    continue;
                }
                match engine.volumes().abandon(&name, &id) {
                    Ok(true) => {
                        engine.events().publish(EventSubject::volume(&name, DRIVER), Action::Destroy, [])
                    }
                    Ok(false) => {}
                    Err(error) => tracing::warn!(volume = name, %error, "failed to remove an unused volume"),
                }
            }
            created
        })
        .await
    }

    /// Acquires the volumes of a new task. Whatever may be missing on this node comes first, so that nothing is created
    /// in vain.
    pub(crate) async fn acquire_task_volumes(
        &self,
        record: &Record,
        ids: BTreeMap<String, VolumeId>,
    ) -> Result<(), Error> {
        let mut requests: Vec<(String, CreateOptions)> = record.mounts.iter().filter_map(request).collect();
        if requests.is_empty() {
            return Ok(());
        }
        requests.sort_by_key(|(name, request)| (!ids.contains_key(name), request.options.is_empty()));
        let mounts = record.mounts.clone();
        let (engine, user) = (self.clone(), record.id.to_string());
        run_blocking(move || {
            for mount in &mounts {
                if let MountSource::Bind { path, is_created_if_missing: false, .. } = &mount.source {
                    check_bind_source(path)?;
                }
            }
            for (name, request) in requests {
                if !request.options.is_empty() {
                    engine.release_exited_tasks(&name)?;
                }
                let exists = engine.volumes().get(&name).is_ok();
                // With an id, a volume that is removed meanwhile is not replaced by an empty one.
                let id = match ids.get(&name) {
                    Some(id) => Some(*id),
                    None => engine.ensure_project_volume(&mounts, &name, &request)?,
                };
                engine.volumes().acquire_for_task(request, id, &user)?;
                if !exists {
                    engine.events().publish(EventSubject::volume(&name, DRIVER), Action::Create, []);
                }
            }
            Ok(())
        })
        .await
    }

    /// Releases a volume for the tasks whose exit may not have been handled yet. A restart acquires it again.
    fn release_exited_tasks(&self, volume: &str) -> Result<(), Error> {
        for id in self.inner.table.containers_using_volume(volume) {
            let is_task = self.entry(&id).is_ok_and(|entry| entry.record().origin == Origin::Task);
            if is_task
                && self.containers().status(&id).is_ok_and(|status| matches!(status.phase, Phase::Exited(_)))
            {
                self.volumes().release(volume, &id)?;
            }
        }
        Ok(())
    }
}

/// Returns the name of a mounted volume, and the options for creating it.
fn request(mount: &Mount) -> Option<(String, CreateOptions)> {
    let MountSource::Volume { name, create_options, .. } = &mount.source else { return None };
    let VolumeCreateOptions { driver, options, labels } = create_options.clone();
    Some((name.clone(), CreateOptions { name: Some(name.clone()), driver, options, labels }))
}
