//! The anonymous volumes of tasks. Each has the file `task.json` beside its content, which earlier releases ignore.

use std::fs;
use std::time::{Duration, SystemTime};

use file_system::atomic::SyncMode;
use serde::{Deserialize, Serialize};

use crate::fingerprint::Fingerprint;
use crate::{Error, Volume, Volumes, retention};

const FILE: &str = "task.json";

/// The last task that got an anonymous volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    pub service_id: String,
    pub service: String,
    /// The number of the slot, or the id of the node.
    pub slot: String,
    /// The path in the container.
    pub target: String,
    /// Empty in the records of format 5.
    #[serde(default)]
    pub image_id: String,
    /// The creation time of the container.
    pub created: SystemTime,
    pub is_job: bool,
    pub is_disposable: bool,
}

/// The state of a volume that has outlived its container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    pub expires: SystemTime,
    /// The time from the creation of the container to its exit.
    pub run_time: Duration,
    pub size_bytes: u64,
}

/// The record of a task's anonymous volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskRecord {
    pub owner: Owner,
    pub retention: Option<Retention>,
    /// What the image has put there.
    initial: Fingerprint,
}

impl TaskRecord {
    /// Returns `true` if the image has put nothing into the volume.
    pub fn began_empty(&self) -> bool {
        self.initial == Fingerprint::default()
    }

    /// Returns a record for which every file counts as written.
    pub(crate) fn new(owner: Owner) -> Self {
        Self { owner, retention: None, initial: Fingerprint::default() }
    }
}

impl Volumes {
    /// Records the owner and the initial content of a volume whose container has not started yet. An inherited
    /// volume keeps its initial content, and is no longer retained.
    pub fn register_new(&self, name: &str, owner: Owner) -> Result<(), Error> {
        let dir = self.mount_point(name)?;
        if let Some(TaskRecord { initial, .. }) = self.task_record(name) {
            let record = TaskRecord { owner, retention: None, initial };
            return self.write_task_record(name, &record, SyncMode::FileAndDirectory);
        }
        let initial = Fingerprint::of(&dir).unwrap_or_default();
        // Not synced: without the record, every file counts as written.
        self.write_task_record(name, &TaskRecord { owner, retention: None, initial }, SyncMode::None)
    }

    /// Records the owner of a volume that has no record, such as one of an earlier release.
    pub fn register_existing(&self, name: &str, owner: Owner) -> Result<(), Error> {
        match self.task_record(&self.get(name)?.name) {
            Some(mut record) if record.owner.image_id.is_empty() => {
                record.owner.image_id = owner.image_id;
                self.write_task_record(name, &record, SyncMode::None)
            }
            Some(_) => Ok(()),
            None => self.write_task_record(name, &TaskRecord::new(owner), SyncMode::None),
        }
    }

    /// Returns the anonymous volumes of a slot and target that have data, or whose containers still run and may write some
    /// as they stop. The newest comes first.
    pub fn predecessors(
        &self,
        owner: &Owner,
        is_running: impl Fn(&str) -> bool,
    ) -> Vec<(String, TaskRecord)> {
        let mut candidates = self.task_records();
        candidates.retain(|(volume, record)| {
            let Owner { service_id, service, slot, target, is_job, .. } = &record.owner;
            // A one-off task has a service id of its own, and may be the first user of the slot volume.
            let is_current = *service_id == owner.service_id || record.retention.is_none();
            (service, slot, target) == (&owner.service, &owner.slot, &owner.target)
                && is_current
                && !is_job
                && (is_running(volume) || self.has_task_data(volume, record))
        });
        candidates.sort_by_key(|(_, record)| std::cmp::Reverse(record.owner.created));
        candidates
    }

    /// Returns the record of a volume that a task has written to, unless the volume is disposable.
    pub fn written_by_task(&self, name: &str) -> Option<TaskRecord> {
        self.task_record(name).filter(|record| self.has_task_data(name, record))
    }

    /// Returns `true` if an image has put files into the volume of a task.
    pub fn is_populated(&self, name: &str) -> bool {
        self.task_record(name).is_some_and(|record| !record.began_empty())
    }

    /// Retains a volume whose container was removed, if it has data; returns `false` if it can be removed.
    pub fn retain(
        &self,
        name: &str,
        owner: Owner,
        run_time: Duration,
        expires: SystemTime,
    ) -> Result<bool, Error> {
        let mut record = self.task_record(&self.get(name)?.name).unwrap_or_else(|| TaskRecord::new(owner));
        if !self.has_task_data(name, &record) {
            return Ok(false);
        }
        // Recovery repeats an interrupted removal, and no longer knows the run time.
        if record.retention.is_none() {
            let size_bytes = self.usage_bytes(name).unwrap_or_default();
            record.retention = Some(Retention { expires, run_time, size_bytes });
            self.write_task_record(name, &record, SyncMode::FileAndDirectory)?;
        }
        Ok(true)
    }

    /// Returns the names of the retained volumes that have expired or exceed a limit.
    pub fn no_longer_retained(&self, now: SystemTime) -> Vec<String> {
        retention::select_removals(&self.task_records(), now)
    }

    pub(crate) fn has_task_data(&self, name: &str, record: &TaskRecord) -> bool {
        !record.owner.is_disposable && record.initial.has_new_data(&self.disk.mount_point(name))
    }

    pub(crate) fn task_records(&self) -> Vec<(String, TaskRecord)> {
        let anonymous = self.list().into_iter().filter(Volume::is_anonymous);
        anonymous
            .filter_map(|Volume { name, .. }| self.task_record(&name).map(|record| (name, record)))
            .collect()
    }

    fn task_record(&self, name: &str) -> Option<TaskRecord> {
        serde_json::from_slice(&fs::read(self.disk.root().join(name).join(FILE)).ok()?).ok()
    }

    fn write_task_record(&self, name: &str, record: &TaskRecord, sync: SyncMode) -> Result<(), Error> {
        let path = self.disk.root().join(name).join(FILE);
        let to_error = Error::file("write", &path);
        let text = serde_json::to_vec(record).map_err(|error| to_error(error.into()))?;
        file_system::atomic::replace(&path, &text, 0o666, sync).map_err(|error| to_error(error.source))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::CreateOptions;

    pub(crate) fn owner(slot: u64, created_s: u64) -> Owner {
        Owner {
            service_id: "id".to_owned(),
            service: "db".to_owned(),
            slot: slot.to_string(),
            target: "/data".to_owned(),
            image_id: String::new(),
            created: SystemTime::UNIX_EPOCH + Duration::from_secs(created_s),
            is_job: false,
            is_disposable: false,
        }
    }

    #[test]
    fn only_written_volumes_are_retained_until_they_expire() {
        for (written, is_disposable, expected) in [
            (None, false, false),
            (Some("seed"), false, true),
            (Some("new"), false, true),
            (Some("new"), true, false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let open = || Volumes::open(dir.path()).unwrap();
            let Volume { name, mount_point, .. } = open().create(CreateOptions::default()).unwrap();
            fs::write(mount_point.join("seed"), "image").unwrap();
            open().register_new(&name, Owner { is_disposable, ..owner(1, 0) }).unwrap();
            if let Some(file) = written {
                fs::write(mount_point.join(file), "rows").unwrap();
            }
            let expires = SystemTime::UNIX_EPOCH + Duration::from_secs(9);

            let is_retained = open().retain(&name, owner(1, 0), Duration::ZERO, expires).unwrap();

            assert_eq!(is_retained, expected, "{written:?}");
            assert!(open().no_longer_retained(SystemTime::UNIX_EPOCH).is_empty());
            assert_eq!(open().no_longer_retained(expires).contains(&name), expected);
        }
    }
}
