//! Recovery of containers when the daemon starts, whatever state a previous process left them in.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use container::{MountKind, Phase, Removal, Status};
use container_config::mounts::{Mount, MountSource, VolumeCreateOptions};
use container_config::restart::{self, ExitedContainer};

use crate::docker_directory::DockerDirectory;
use crate::engine::{json_time, run_blocking};
use crate::lifecycle::{Lifecycle, LifecycleState};
use crate::record::{Origin, Record, Stage, UnreadableRecord};
use crate::table::ContainerEntry;
use crate::{Config, ContainerId, Dependencies, Engine, Error};

/// The interval at which empty volumes are examined, into which users may copy files by hand.
const VOLUME_REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// The state in which a container was found.
enum Recovered {
    /// It is in the table.
    Usable(Arc<ContainerEntry>),
    /// It is in the table, and can only be removed.
    Dead,
    /// Its creation or removal was interrupted: its remains must be deleted.
    Interrupted { entry: Arc<ContainerEntry>, with_volumes: bool },
}

impl Engine {
    /// Opens the engine: recovers the existing containers, completes interrupted removals, and starts containers
    /// according to their restart policies.
    pub async fn open(config: Config, dependencies: Dependencies) -> Result<Engine, Error> {
        let root = config.root.clone();
        let docker_directory =
            DockerDirectory::open(config.data_root.clone(), &root, config.defaults.docker_paths);
        let result = run_blocking(move || Record::read_all(&root)).await;
        let (records, unreadable) =
            result.map_err(|error| Error::internal(&error).context("read the records of containers"))?;
        let engine = Engine::new(config, dependencies, docker_directory);
        engine.docker_directory().reconcile(&records);
        let recorded = records.iter().chain(unreadable.iter().map(|found| &found.record));
        let known_ids: BTreeSet<ContainerId> = recorded.map(|record| record.id.clone()).collect();
        engine.remove_former_helpers().await;
        engine.recover_unrecorded(&known_ids).await;
        let (mut entries, mut interrupted) = (Vec::new(), Vec::new());
        for record in records {
            match engine.recover(record).await {
                Recovered::Usable(entry) => entries.push(entry),
                Recovered::Dead => {}
                Recovered::Interrupted { entry, with_volumes } => interrupted.push((entry, with_volumes)),
            }
        }
        // Inserted last, so that a name conflict changes the name of an unusable container and not of another.
        for UnreadableRecord { record, reason } in unreadable {
            engine.insert_dead(record, reason);
        }
        for (id, reason) in engine.containers().unreadable() {
            if !known_ids.contains(id.as_str()) {
                engine.insert_dead(Record::with_defaults(&id), reason);
            }
        }
        // Only after all others are in the table, because anonymous volumes that one of them uses are kept.
        for (entry, with_volumes) in interrupted {
            engine.delete_resources(&entry, with_volumes).await;
        }
        let volumes = engine.volumes().clone();
        if let Err(error) = run_blocking(move || volumes.unmount_unused()).await {
            tracing::warn!(%error, "failed to unmount unused volumes");
        }
        engine.register_existing_volumes().await;
        engine.refresh_volumes_periodically();
        engine.network_service().update_all_dns();
        for entry in entries {
            engine.resume(entry).await;
        }
        Ok(engine)
    }

    /// Keeps the inventory up to date with changes of other programs. The background task ends with the engine.
    fn refresh_volumes_periodically(&self) {
        let inner = Arc::downgrade(&self.inner);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(VOLUME_REFRESH_INTERVAL).await;
                let Some(volumes) = inner.upgrade().map(|inner| inner.dependencies.volumes.clone()) else {
                    return;
                };
                run_blocking(move || volumes.refresh()).await;
            }
        });
    }

    /// Recovers containers without a record. One that never ran and has no files is removed, because its creation was
    /// interrupted before the record was written. The others have lost their record, and are inserted as dead.
    async fn recover_unrecorded(&self, known_ids: &BTreeSet<ContainerId>) {
        for Status { id, phase, .. } in self.containers().list() {
            if known_ids.contains(id.as_str()) {
                continue;
            }
            let is_empty = self.containers().writable_bytes(&id).await.is_ok_and(|bytes| bytes == 0);
            if phase != Phase::Created || !is_empty {
                self.insert_dead(Record::with_defaults(&id), "its record is missing".to_owned());
            } else if let Err(error) = self.containers().remove(&id, Removal::Forced).await {
                tracing::warn!(container = id, %error, "failed to remove a container without a record");
            }
        }
    }

    /// Inserts a container into the table, unless its creation or removal was interrupted.
    async fn recover(&self, record: Record) -> Recovered {
        let status = self.containers().status(&record.id);
        let lifecycle = status
            .as_ref()
            .map_or_else(|_| Lifecycle::default(), |status| recovered_lifecycle(&record, &status.phase));
        let entry = Arc::new(ContainerEntry::new(record, lifecycle));
        let record = entry.record().clone();
        let with_volumes = match (record.stage, status) {
            (Stage::Ready, Ok(status)) => {
                self.insert_recovered(&entry, &status.phase).await;
                return Recovered::Usable(entry);
            }
            (Stage::Creating, _) => true,
            (Stage::Removing { with_volumes }, _) => with_volumes,
            (Stage::Ready, Err(container::Error::NotFound { .. })) => false,
            (Stage::Ready, Err(container::Error::Unreadable { reason, .. })) => {
                self.insert_dead(record, reason);
                return Recovered::Dead;
            }
            (Stage::Ready, Err(error)) => {
                self.insert_dead(record, error.to_string());
                return Recovered::Dead;
            }
        };
        tracing::info!(container = record.id.as_str(), stage = ?record.stage, "clean up an interrupted creation or removal");
        Recovered::Interrupted { entry, with_volumes }
    }

    /// Inserts a container whose record is unreadable as dead, until the record is repaired or the container removed. It
    /// may be running, and none of its resources are changed.
    fn insert_dead(&self, mut record: Record, reason: String) {
        if record.mounts.is_empty() {
            record.mounts = self.mounted_volumes(&record.id);
        }
        tracing::error!(
            container = record.id.as_str(),
            name = record.name,
            "a container cannot be used: {reason}"
        );
        self.insert(&Arc::new(ContainerEntry::dead(record, reason)));
    }

    /// Finds the volumes of a container by its mounts, so that they are not removed as unused.
    fn mounted_volumes(&self, id: &ContainerId) -> Vec<Mount> {
        let Ok(spec) = self.containers().spec(id) else { return Vec::new() };
        let volumes = self.volumes().list();
        let mounts = spec.mounts.iter().filter_map(|mount| {
            let MountKind::Bind { source, .. } = &mount.kind else { return None };
            let volume = volumes.iter().find(|volume| volume.mount_point == *source)?;
            let source = MountSource::Volume {
                name: volume.name.clone(),
                is_anonymous: volume.is_anonymous(),
                subpath: String::new(),
                is_populated: false,
                create_options: VolumeCreateOptions::default(),
            };
            let target = mount.target.display().to_string();
            Some(Mount { target, source, read_only: mount.read_only, mode: String::new() })
        });
        mounts.collect()
    }

    /// Puts a container into the table, under another name if its own is taken.
    fn insert(&self, entry: &Arc<ContainerEntry>) {
        let name = entry.name();
        let result = self.table().reserve_name(Some(&name), &entry.id);
        if result.is_err() {
            // Only possible if a record was edited by hand.
            let new_name =
                self.table().reserve_name(None, &entry.id).unwrap_or_else(|_| entry.id.to_string());
            self.records().update(entry, |record| record.name = new_name);
        }
        self.table().insert(entry.clone());
    }

    async fn insert_recovered(&self, entry: &Arc<ContainerEntry>, phase: &Phase) {
        let record = entry.record().clone();
        self.insert(entry);
        let is_task = record.origin == Origin::Task;
        if is_task {
            record
                .mounts
                .iter()
                .filter_map(Mount::volume_name)
                .for_each(|name| self.volumes().require_report(name));
        }
        let has_volumes = match phase {
            Phase::Running(_) | Phase::Paused(_) => true,
            // A task has them from its creation.
            Phase::Created => is_task,
            Phase::Exited(_) => false,
        };
        if !has_volumes {
            return self.release_resources(&record).await;
        }
        let engine = self.clone();
        if let Err(error) = run_blocking(move || engine.volume_service().acquire(&record)).await {
            tracing::warn!(container = entry.id.as_str(), %error, "failed to acquire the volumes of a running container");
        }
    }

    /// Monitors running containers, removes exited ones with `AutoRemove`, and starts others according to their
    /// restart policies.
    async fn resume(&self, entry: Arc<ContainerEntry>) {
        let record = entry.record().clone();
        let phase = self.containers().status(&entry.id).map(|status| status.phase);
        match phase {
            Ok(Phase::Running(started) | Phase::Paused(started)) => {
                // The record of a task lacks it, and the shim knows it only until the exit.
                entry.record().started_at = json_time(started.at);
                self.monitor(entry, started, None);
            }
            Ok(Phase::Exited(exit)) if record.origin == Origin::User => {
                let container = ExitedContainer {
                    has_run: true,
                    code: exit.code,
                    is_stopped_by_user: record.is_stopped_by_user,
                    restarts: record.restart_count,
                };
                if record.host_config.auto_remove {
                    let _guard = entry.operation_lock.lock().await;
                    self.remove_exited(&entry).await;
                } else if restart::starts_with_daemon(record.restart_policy(), &container) {
                    self.records().update(&entry, |record| record.is_stopped_by_user = false);
                    entry.lifecycle.send_modify(|lifecycle| lifecycle.state = LifecycleState::Restarting);
                    self.restart_after(entry, Duration::ZERO);
                }
            }
            Ok(Phase::Exited(_) | Phase::Created) | Err(_) => {}
        }
    }
}

/// Returns the lifecycle state of a recovered container.
fn recovered_lifecycle(record: &Record, phase: &Phase) -> Lifecycle {
    let failure_code = record.failure.as_ref().map_or(0, |failure| failure.code);
    match phase {
        Phase::Created => {
            Lifecycle { state: LifecycleState::Created, exit_code: failure_code, ..Lifecycle::default() }
        }
        Phase::Running(_) | Phase::Paused(_) => {
            Lifecycle { state: LifecycleState::Running, ..Lifecycle::default() }
        }
        Phase::Exited(exit) => {
            let exit_code = if record.failure.is_some() { failure_code } else { exit.code };
            Lifecycle { state: LifecycleState::Exited, exit_code, ..Lifecycle::default() }
        }
    }
}
