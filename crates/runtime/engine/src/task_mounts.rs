//! The volumes that running containers of tasks have mounted.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use container::Phase;
use container_config::mounts::{Mount, MountSource};

use crate::anonymous_volumes::may_have_moved_to;
use crate::record::Origin;
use crate::stop::stop_timeout;
use crate::table::ContainerEntry;
use crate::{ContainerId, Engine};

/// A volume in the running container of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskMount {
    /// The name of the container.
    pub container: String,
    /// The labels of the container.
    pub labels: BTreeMap<String, String>,
    pub volume: String,
    pub read_only: bool,
}

impl Engine {
    /// Returns the mounts of these volumes in the containers of tasks that run or are paused.
    pub fn running_task_mounts(&self, volumes: &[String]) -> Vec<TaskMount> {
        let mut mounts = Vec::new();
        for entry in self.table().all() {
            let record = entry.record();
            let of_task = record.mounts.iter().filter(|_| record.origin == Origin::Task);
            let found = of_task.filter_map(|mount| {
                let volume = volumes.iter().find(|name| {
                    mount.volume_name() == Some(name) || may_have_moved_to(&record, mount, name)
                })?;
                Some(TaskMount {
                    container: record.name.clone(),
                    labels: record.config.labels.clone(),
                    volume: volume.clone(),
                    read_only: mount.read_only,
                })
            });
            let found: Vec<TaskMount> = found.collect();
            drop(record);
            if !found.is_empty() && self.has_process(&entry.id) {
                mounts.extend(found);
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
