//! The volumes and host directories that the containers of tasks have mounted.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use container::Phase;
use container_config::mounts::{Mount, MountSource};

use crate::data_mounts::source_and_subpath;
use crate::record::{Origin, Record};
use crate::slot_volumes::may_have_moved_to;
use crate::stop::stop_timeout;
use crate::table::ContainerEntry;
use crate::{ContainerId, Engine};

/// A volume or host directory in the container of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskMount {
    /// The name of the container.
    pub container: String,
    /// The labels of the container.
    pub labels: BTreeMap<String, String>,
    /// The name of the volume, or the path on the host.
    pub source: String,
    pub subpath: PathBuf,
    /// The mount options of a volume.
    pub options: BTreeMap<String, String>,
    pub read_only: bool,
    /// Set if the container runs or is paused.
    pub is_running: bool,
    /// The last start of the container.
    pub started_at: SystemTime,
}

impl Engine {
    /// Returns the mounts of a volume in the containers of tasks that run or are paused.
    pub fn running_task_mounts(&self, volume: &str) -> Vec<TaskMount> {
        let mut mounts = self.started_task_mounts(&[volume.to_owned()]);
        mounts.retain(|mount| mount.is_running);
        mounts
    }

    /// Returns the mounts of these volumes and host paths in the containers of tasks that run, or are known to have run.
    pub fn started_task_mounts(&self, sources: &[String]) -> Vec<TaskMount> {
        let mut mounts = Vec::new();
        let entries = self.table().all();
        for entry in entries {
            let record = entry.record();
            let of_task = record.mounts.iter().filter(|_| record.origin == Origin::Task);
            let found: Vec<TaskMount> =
                of_task.filter_map(|mount| task_mount(&record, mount, sources)).collect();
            let has_started = record.started_at != engine_json::Time::default();
            drop(record);
            let is_running = !found.is_empty() && self.has_process(&entry.id);
            if is_running || has_started {
                mounts.extend(found.into_iter().map(|mount| TaskMount { is_running, ..mount }));
            }
        }
        mounts
    }

    /// Records that the container of a task has to stop. Standalone containers with its volumes then wait for its exit.
    pub fn mark_task_stopping(&self, id: &ContainerId) {
        if let Ok(entry) = self.entry(id) {
            entry.is_stopping_task.store(true, Ordering::Relaxed);
        }
    }

    /// Waits for the tasks that have to stop and can write to a volume of a standalone container.
    pub(crate) async fn wait_for_stopping_writers(&self, container: &ContainerEntry) {
        let volumes: Vec<String> = container
            .record()
            .mounts
            .iter()
            .filter_map(|mount| mount.volume_name().map(str::to_owned))
            .collect();
        if volumes.is_empty() {
            return;
        }
        let is_writer = |task: &ContainerEntry| {
            let record = task.record();
            let writable = record.mounts.iter().filter(|mount| !mount.read_only);
            writable.filter_map(|mount| mount.volume_name()).any(|name| volumes.iter().any(|own| own == name))
        };
        let containers = self.table().all();
        for task in containers {
            if task.is_stopping_task.load(Ordering::Relaxed) && is_writer(&task) && self.has_process(&task.id)
            {
                // It fails only for a container that was removed.
                let _ended = self.containers().wait(&task.id).await;
            }
        }
    }

    /// Stops the container of a task with its grace period if it writes to a volume of this node, whose data outlives
    /// it. With mount options, its replacement may already write to the same files, so that it must not linger.
    pub(crate) async fn stop_volume_writer(&self, id: &ContainerId) {
        let Ok(entry) = self.entry(id) else { return };
        let is_written = |mount: &Mount| {
            let MountSource::Volume { name, is_anonymous, .. } = &mount.source else { return false };
            !mount.read_only
                && !is_anonymous
                && self.volumes().get(name).is_ok_and(|volume| volume.options.is_empty())
        };
        let record = entry.record().clone();
        if self.has_process(id) && record.mounts.iter().any(is_written) {
            // The removal that follows kills it in any case.
            let _stopped = self.stop_task(id, stop_timeout(record.config.stop_timeout)).await;
        }
    }

    pub(crate) fn has_process(&self, id: &ContainerId) -> bool {
        self.containers().status(id).is_ok_and(|status| match status.phase {
            Phase::Running(_) | Phase::Paused(_) => true,
            Phase::Created | Phase::Exited(_) => false,
        })
    }
}

fn task_mount(record: &Record, mount: &Mount, sources: &[String]) -> Option<TaskMount> {
    let (own, subpath) = source_and_subpath(mount)?;
    let source = sources.iter().find(|source| *source == own || may_have_moved_to(record, mount, source))?;
    let options = match &mount.source {
        MountSource::Volume { create_options, .. } => create_options.options.clone(),
        MountSource::Bind { .. } | MountSource::Image { .. } | MountSource::Tmpfs { .. } => BTreeMap::new(),
    };
    Some(TaskMount {
        container: record.name.clone(),
        labels: record.config.labels.clone(),
        source: source.clone(),
        subpath: subpath.to_owned(),
        options,
        read_only: mount.read_only,
        is_running: false,
        started_at: record.started_at.into(),
    })
}
