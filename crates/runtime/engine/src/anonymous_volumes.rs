//! The anonymous volumes of tasks: their passing to the next task, and their retention.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use container::Phase;
use container_config::mounts::{Mount, MountSource};
use engine_json::Labels;
use engine_json::container::{SERVICE_LABEL, Volume as Json};
use model::{AnonymousVolumes, VolumeAccess};
use volume::{Owner, TaskRecord};

use crate::Engine;
use crate::engine::{json_time, run_blocking};
use crate::record::{Origin, Record};

/// The label of a task's container with the value `SERVICE.SLOT.TASK`.
pub const TASK_NAME_LABEL: &str = "com.docker.swarm.task.name";
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

/// The treatment of a task's anonymous volumes.
#[derive(Debug, Clone, Default)]
pub struct AnonymousPolicy {
    pub volumes: AnonymousVolumes,
    pub is_job: bool,
    /// The stack of the service, to which a slot volume belongs.
    pub stack: Option<String>,
}

impl Engine {
    /// Gives a new task the anonymous volumes of the previous task of its slot, as Compose does for a new container.
    pub(crate) async fn inherit_volumes(&self, record: Record, policy: &AnonymousPolicy) -> Record {
        let inherits = !policy.is_job && policy.volumes == AnonymousVolumes::Task;
        if !inherits || !record.mounts.iter().any(may_hold_data) {
            return record;
        }
        let engine = self.clone();
        run_blocking(move || {
            let inherit =
                |mount: &Mount| engine.inherited_mount(&record, mount).unwrap_or_else(|| mount.clone());
            let mounts = record.mounts.iter().map(inherit).collect();
            Record { mounts, ..record }
        })
        .await
    }

    /// Returns the mount with the newest earlier volume that hides no changed files of the image.
    fn inherited_mount(&self, record: &Record, mount: &Mount) -> Option<Mount> {
        let owner = owner(record, mount).filter(|_| may_hold_data(mount))?;
        let is_running = |name: &str| !self.running_task_mounts(name).is_empty();
        self.volumes().predecessors(&owner, is_running).into_iter().find_map(|(volume, previous)| {
            let mut inherited = mount.clone();
            if let MountSource::Volume { name, .. } = &mut inherited.source {
                *name = volume;
            }
            let is_kept = previous.began_empty()
                || self.examine_mount(record, &inherited)?.access == VolumeAccess::Exclusive
                || self.has_same_image_files(&previous.owner, &owner);
            (is_kept && previous.owner.service_id == owner.service_id).then_some(inherited)
        })
    }

    fn has_same_image_files(&self, previous: &Owner, next: &Owner) -> bool {
        let images = self.images().find(&previous.image_id).zip(self.images().find(&next.image_id));
        images.is_some_and(|(old, new)| {
            volume::has_same_files(&old.layers, &new.layers, &next.target).unwrap_or(false)
        })
    }

    /// Records the initial content of a new task's anonymous volumes.
    pub(crate) async fn register_new_volumes(
        &self,
        entry: &crate::table::ContainerEntry,
        policy: &AnonymousPolicy,
    ) {
        let owned = owned_volumes(&entry.record());
        let is_disposable = policy.volumes == AnonymousVolumes::Disposable;
        for (name, owner) in owned {
            let (volumes, owner) =
                (self.volumes().clone(), Owner { is_job: policy.is_job, is_disposable, ..owner });
            log_registration(run_blocking(move || volumes.register_new(&name, owner)).await);
        }
    }

    /// Records the owners of the anonymous volumes of recovered tasks, where that is missing.
    pub(crate) async fn register_existing_volumes(&self) {
        let entries = self.table().all();
        let owned: Vec<_> = entries.iter().flat_map(|entry| owned_volumes(&entry.record())).collect();
        for (name, owner) in owned {
            let volumes = self.volumes().clone();
            log_registration(run_blocking(move || volumes.register_existing(&name, owner)).await);
        }
    }

    /// Returns `true` if a task has written to an anonymous volume. This may list all of its files.
    pub async fn is_written_by_task(&self, volume: &str) -> bool {
        let (volumes, name) = (self.volumes().clone(), volume.to_owned());
        run_blocking(move || volumes.written_by_task(&name).is_some()).await
    }

    /// Returns the time from the creation of a container to its exit.
    pub(crate) fn run_time(&self, record: &Record) -> Duration {
        let end = match self.containers().status(&record.id).map(|status| status.phase) {
            Ok(Phase::Created) => return Duration::ZERO,
            Ok(Phase::Exited(exit)) => exit.finished_at,
            Ok(Phase::Running(_) | Phase::Paused(_)) | Err(_) => SystemTime::now(),
        };
        end.duration_since(record.created.into()).unwrap_or_default()
    }

    /// Retains an anonymous volume of a removed container if a task has written to it; returns `false` if it can be removed.
    pub(crate) async fn retain_volume(&self, record: &Record, name: &str, run_time: Duration) -> bool {
        let age_max = self.anonymous_volume_age_max();
        let Some(owner) = owned_volumes(record).remove(name).filter(|_| !age_max.is_zero()) else {
            return false;
        };
        let (volumes, volume) = (self.volumes().clone(), name.to_owned());
        match run_blocking(move || volumes.retain(&volume, owner, run_time, SystemTime::now() + age_max))
            .await
        {
            Ok(false) | Err(volume::Error::NotFound { .. }) => return false,
            Ok(true) => tracing::info!(volume = name, task = record.name, "retained an anonymous volume"),
            Err(error) => tracing::warn!(volume = name, %error, "kept an anonymous volume without an expiry"),
        }
        self.expire_volumes().await;
        true
    }

    /// Removes retained volumes when they expire. A host that has left its cluster keeps them, since nobody watches it any more.
    pub async fn expire_volumes_forever(self, is_in_cluster: impl Fn() -> bool) {
        loop {
            if is_in_cluster() {
                self.expire_volumes().await;
            }
            tokio::time::sleep(EXPIRY_INTERVAL).await;
        }
    }

    async fn expire_volumes(&self) {
        let volumes = self.volumes().clone();
        for name in run_blocking(move || volumes.no_longer_retained(SystemTime::now())).await {
            match self.volume_service().remove(&name, true).await {
                Ok(()) => tracing::info!(volume = name, "removed a retained volume"),
                // A container or an export uses it; the next round tries again.
                Err(error) => tracing::debug!(volume = name, %error, "failed to remove a retained volume"),
            }
        }
    }
}

/// Returns the entries for the status of a volume that a task has written to.
pub(crate) fn status(TaskRecord { owner, retention, .. }: TaskRecord) -> Vec<(String, String)> {
    let expires = retention.map(|retention| (Json::EXPIRES, json_time(retention.expires).to_string()));
    let entries =
        [(Json::REPLICA, format!("{}.{}", owner.service, owner.slot)), (Json::TARGET, owner.target)];
    entries.into_iter().chain(expires).map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Returns `true` for a writable anonymous volume whose files are on this node.
pub(crate) fn may_hold_data(mount: &Mount) -> bool {
    let MountSource::Volume { is_anonymous, create_options, .. } = &mount.source else { return false };
    *is_anonymous && create_options.options.is_empty() && !mount.read_only
}

fn owned_volumes(record: &Record) -> BTreeMap<String, Owner> {
    let mounts = record.mounts.iter().filter(|mount| record.origin == Origin::Task && may_hold_data(mount));
    mounts.filter_map(|mount| Some((mount.volume_name()?.to_owned(), owner(record, mount)?))).collect()
}

pub(crate) fn owner(record: &Record, mount: &Mount) -> Option<Owner> {
    let (service, slot) = service_and_slot(&record.config.labels)?;
    Some(Owner {
        service_id: record.config.labels.get(SERVICE_LABEL)?.clone(),
        service: service.to_owned(),
        slot: slot.to_owned(),
        target: mount.target.clone(),
        image_id: record.image_id.clone(),
        created: record.created.into(),
        is_job: false,
        is_disposable: false,
    })
}

pub(crate) fn service_and_slot(labels: &Labels) -> Option<(&str, &str)> {
    labels.get(TASK_NAME_LABEL)?.rsplit_once('.')?.0.rsplit_once('.')
}

fn log_registration(result: Result<(), volume::Error>) {
    match result {
        Ok(()) | Err(volume::Error::NotFound { .. }) => {}
        Err(error) => tracing::warn!(%error, "failed to record the task of an anonymous volume"),
    }
}
