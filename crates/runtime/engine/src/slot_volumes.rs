//! The slot volumes of tasks, whose directories take the place of anonymous volumes.

use std::path::Path;

use container_config::mounts::{Mount, MountSource, anonymous_volume};
use engine_json::Labels;
use model::{AnonymousVolumes, VolumeAccess};
use volume::CreateOptions;

use crate::anonymous_volumes::{AnonymousPolicy, may_hold_data, owner, service_and_slot};
use crate::engine::run_blocking;
use crate::record::Record;
use crate::table::ContainerEntry;
use crate::{ContainerId, Engine, Error, TaskContainer};

impl AnonymousPolicy {
    pub(crate) fn slot_volume(&self, labels: &Labels) -> Option<String> {
        if self.volumes == AnonymousVolumes::Slot { slot_volume_name(labels) } else { None }
    }
}

impl Engine {
    /// Replaces the anonymous volumes of a new container by directories of its slot volume, if it has one.
    pub(crate) async fn use_slot_volume(&self, mut record: Record, policy: &AnonymousPolicy) -> Record {
        let Some(name) = policy.slot_volume(&record.config.labels) else { return record };
        for mount in record.mounts.iter_mut().filter(|mount| may_hold_data(mount)) {
            *mount = in_slot_volume(mount.clone(), &name);
        }
        let engine = self.clone();
        run_blocking(move || {
            record.mounts.extend(engine.unmounted_databases(&record, &name));
            record.mounts.sort_by(|a, b| a.target.cmp(&b.target));
            record
        })
        .await
    }

    /// Returns mounts for the databases whose `VOLUME` the image no longer has. Its program would start empty without them.
    fn unmounted_databases(&self, record: &Record, name: &str) -> Vec<Mount> {
        let mut found = Vec::new();
        for target in self.volumes().slot_targets(name) {
            let is_mounted = record.mounts.iter().any(|mount| {
                mount.target == target
                    || !is_slot_directory(record, mount) && Path::new(&target).starts_with(&mount.target)
            });
            let mount = in_slot_volume(anonymous_volume(target, ""), name);
            if !is_mounted
                && self.examine_mount(record, &mount).is_some_and(|it| it.access == VolumeAccess::Exclusive)
            {
                found.push(mount);
            }
        }
        found
    }

    /// Creates the slot volume of a task. The replica is bound to it even if its image has no volumes.
    pub(crate) async fn create_slot_volume(&self, task: &TaskContainer) -> Result<(), Error> {
        match task.anonymous.slot_volume(&task.config.labels) {
            // A bound copy that is missing must not be replaced.
            Some(name) if !task.volume_ids.contains_key(&name) => {
                self.ensure_slot_volume(name, &task.anonymous).await
            }
            Some(_) | None => Ok(()),
        }
    }

    async fn ensure_slot_volume(&self, name: String, policy: &AnonymousPolicy) -> Result<(), Error> {
        let stack = policy.stack.clone().map(|stack| (model::STACK_LABEL.to_owned(), stack));
        let options = CreateOptions { labels: stack.into_iter().collect(), ..CreateOptions::named(&name) };
        let volumes = self.volumes().clone();
        Ok(run_blocking(move || volumes.create(options).map(|_| volumes.require_report(&name))).await?)
    }

    /// Creates the missing directories of the slot volume. The container must be defined without mounts.
    pub(crate) async fn prepare_slot_directories(&self, record: &Record) -> Result<(), Error> {
        if !record.mounts.iter().any(|mount| is_slot_directory(record, mount)) {
            return Ok(());
        }
        let (engine, own) = (self.clone(), record.clone());
        let prepare = move |root: &std::fs::File| -> Result<(), Error> {
            let root = archive::Root::from_directory(root).map_err(|error| Error::internal(&error))?;
            let is_running = |name: &str| !engine.running_task_mounts(name).is_empty();
            for mount in own.mounts.iter().filter(|mount| is_slot_directory(&own, mount)) {
                if let MountSource::Volume { name, is_populated, .. } = &mount.source
                    && let Some(owner) = owner(&own, mount)
                {
                    engine.volumes().prepare_slot_directory(
                        name,
                        &owner,
                        is_populated.then_some(&root),
                        is_running,
                    )?;
                }
            }
            Ok(())
        };
        self.containers().with_rootfs(&record.id, prepare).await?
    }

    /// Moves the anonymous volumes of a task into a slot volume that its service got later. The container may be running.
    pub async fn move_to_slot_volume(&self, id: &ContainerId, policy: &AnonymousPolicy) -> Result<(), Error> {
        let entry = self.entry(id)?;
        let Some(name) = policy.slot_volume(&entry.record().config.labels) else { return Ok(()) };
        let mounts = entry.record().mounts.clone();
        for (index, mount) in mounts.into_iter().enumerate().filter(|(_, mount)| may_hold_data(mount)) {
            let Some(anonymous) = mount.volume_name().map(str::to_owned) else { continue };
            self.ensure_slot_volume(name.clone(), policy).await?;
            let (engine, entry, name, source) =
                (self.clone(), entry.clone(), name.clone(), anonymous.clone());
            run_blocking(move || {
                engine.volumes().acquire(&name, &entry.id)?;
                engine.volumes().move_to_slot_volume(&name, &mount.target, &source)?;
                engine.records().update(&entry, |record| record.mounts[index] = in_slot_volume(mount, &name));
                engine.volumes().release(&source, &entry.id)
            })
            .await?;
            // If an earlier container has it too, it is removed with that one.
            let _is_in_use = self.volume_service().remove(&anonymous, true).await.is_err();
        }
        Ok(())
    }

    /// Updates the spec of a stopped container whose volumes were moved: that of a running one cannot change.
    pub(crate) async fn follow_moved_volumes(&self, entry: &ContainerEntry) -> Result<(), Error> {
        let record = entry.record().clone();
        for mount in record.mounts.iter().filter(|mount| is_slot_directory(&record, mount)) {
            let Some(name) = mount.volume_name() else { continue };
            let mut spec = self.containers().spec(&record.id)?;
            let defined = spec.mounts.iter_mut().find(|it| it.target == Path::new(&mount.target));
            if let Some(container::MountKind::Bind { source, subpath, .. }) = defined.map(|it| &mut it.kind)
                && subpath.is_none()
            {
                *source = self.volumes().get(name)?.mount_point;
                *subpath = Some(volume::slot_directory(&mount.target).into());
                self.containers().redefine(&spec).await?;
            }
        }
        Ok(())
    }
}

/// Turns the mount of an anonymous volume into that of its directory in a slot volume.
fn in_slot_volume(mut mount: Mount, slot_volume: &str) -> Mount {
    if let MountSource::Volume { name, is_anonymous, subpath, .. } = &mut mount.source {
        slot_volume.clone_into(name);
        *is_anonymous = false;
        *subpath = volume::slot_directory(&mount.target);
    }
    mount
}

/// Returns `true` if a mount is a directory of the task's slot volume.
pub(crate) fn is_slot_directory(record: &Record, mount: &Mount) -> bool {
    let MountSource::Volume { name, subpath, .. } = &mount.source else { return false };
    *subpath == volume::slot_directory(&mount.target) && is_slot_volume(record, name)
}

/// Returns `true` if the directory of a task's anonymous volume may have been moved into the volume of this name.
pub(crate) fn may_have_moved_to(record: &Record, mount: &Mount, name: &str) -> bool {
    may_hold_data(mount) && is_slot_volume(record, name)
}

fn is_slot_volume(record: &Record, name: &str) -> bool {
    slot_volume_name(&record.config.labels).is_some_and(|own| own == name)
}

fn slot_volume_name(labels: &Labels) -> Option<String> {
    service_and_slot(labels).map(|(service, slot)| model::slot_volume_name(service, slot))
}
