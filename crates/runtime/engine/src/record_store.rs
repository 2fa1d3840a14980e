//! Changes of the records of containers, in memory and on disk.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::docker_directory::DockerDirectory;
use crate::lifecycle::LifecycleState;
use crate::record::{self, Record};
use crate::table::{ContainerEntry, SharedTable};
use crate::{ContainerId, Error};

/// The pause before a failed write of a record is retried.
const WRITE_RETRY_BACKOFF: Duration = Duration::from_secs(5);

/// The writer of the directory of records.
#[derive(Clone)]
pub(crate) struct RecordStore {
    root: PathBuf,
    pub docker_directory: DockerDirectory,
    table: SharedTable,
}

impl RecordStore {
    pub(crate) fn new(root: PathBuf, docker_directory: DockerDirectory, table: SharedTable) -> RecordStore {
        RecordStore { root, docker_directory, table }
    }

    pub(crate) fn remove(&self, id: &ContainerId) -> io::Result<()> {
        // Freeing the blocks of a file can wait for the disk. That happens at its last close, in the background.
        let file = File::open(record::path(&self.root, id));
        let links = self.docker_directory.remove(id.as_str());
        let removed = Record::remove(&self.root, id);
        blocking_task::spawn_blocking(move || drop((file, links)));
        removed
    }

    /// Changes a record as requested by a user. If it cannot be written to disk, it is unchanged.
    pub(crate) fn change(
        &self,
        entry: &ContainerEntry,
        change: impl FnOnce(&mut Record),
    ) -> Result<(), Error> {
        let mut record = entry.record();
        let mut changed = record.clone();
        change(&mut changed);
        self.write(&changed)?;
        self.docker_directory.write(&changed);
        *record = changed;
        Ok(())
    }

    /// Writes a record to disk.
    pub(crate) fn write(&self, record: &Record) -> Result<(), Error> {
        let root = &self.root;
        record.write(root).map_err(|error| {
            Error::from(error).context(format!("write the container's record into {}", root.display()))
        })
    }

    /// Records what has happened to a container, and writes the record if it has changed.
    ///
    /// If writing fails, for example on a full disk, it is retried in the background. An unreadable record is never
    /// overwritten.
    pub(crate) fn update(&self, entry: &ContainerEntry, change: impl FnOnce(&mut Record)) {
        let mut record = entry.record();
        let before = record.clone();
        change(&mut record);
        if *record != before
            && entry.record_error.is_none()
            && let Err(error) = self.write(&record)
            && !entry.is_unwritten.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(container = entry.id.as_str(), %error, "the record of a container is written later");
            self.write_later(entry.id.clone());
        }
    }

    /// Retries to write the record of a container until it succeeds or the container is removed.
    fn write_later(&self, id: ContainerId) {
        let store = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(WRITE_RETRY_BACKOFF).await;
                let Ok(entry) = store.table.find(&id) else { return };
                // Otherwise, the record could be written again after the container was removed.
                let _guard = entry.operation_lock.lock().await;
                if entry.lifecycle().state == LifecycleState::Removed {
                    return;
                }
                let record = entry.record();
                if store.write(&record).is_ok() {
                    entry.is_unwritten.store(false, Ordering::Relaxed);
                    return;
                }
            }
        });
    }
}
