//! The volumes that running containers of tasks have mounted.

use std::collections::BTreeMap;

use container::Phase;

use crate::Engine;
use crate::record::Origin;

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
                let volume = volumes.iter().find(|name| mount.volume_name() == Some(name))?;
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

    fn has_process(&self, id: &str) -> bool {
        self.containers().status(id).is_ok_and(|status| match status.phase {
            Phase::Running(_) | Phase::Paused(_) => true,
            Phase::Created | Phase::Exited(_) => false,
        })
    }
}
