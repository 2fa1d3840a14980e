//! The logs of tasks whose containers were removed.
//!
//! The cluster state has nothing about them: managers ask the nodes. Keeping the tasks instead would keep their
//! containers, anonymous volumes and images, and let the state grow with each crash.

mod directory;
mod retention;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use blocking_task::spawn_blocking;
use container::{Containers, LogLine, LogQuery, LogReader, Phase, Status};
use disk_space::PressureMonitor;
use engine_json::Time;
use engine_json::container::SERVICE_LABEL;
use engine_json::extension::{ArchiveFilter, ArchivedLog};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt, TryStreamExt};
use model::{EndCause, TaskId};
use tokio::sync::Notify;

use crate::{container_id, end_cause, task_of};
use directory::Directory;
use retention::DiskState;
pub use retention::LogRetention;

/// The longest and the shortest time between two checks of the limits.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(5);
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// The number of lines of one read.
const BATCH_LINES: usize = 64;

/// The log archive of a node.
pub struct LogArchive {
    directory: Directory,
    retention: LogRetention,
    containers: Containers,
    disk: Arc<PressureMonitor>,
    added: Notify,
    /// The tasks with containers that have ended without a request of managers.
    unrequested_ends: Mutex<BTreeSet<TaskId>>,
}

thread_safe::declare!(LogArchive { directory, retention, containers, disk, added, unrequested_ends });

impl LogArchive {
    /// Creates the archive. Its directory is read on first use, which does not delay the start of the daemon.
    pub fn new(
        root: PathBuf,
        retention: LogRetention,
        containers: Containers,
        disk: Arc<PressureMonitor>,
    ) -> Arc<Self> {
        Arc::new(Self {
            directory: Directory::new(root),
            retention,
            containers,
            disk,
            added: Notify::new(),
            unrequested_ends: Mutex::default(),
        })
    }

    /// Notes that managers have not requested the end of a task. Its exit does not tell a failed health check from an update.
    pub(crate) fn record_unrequested_end(&self, task: TaskId) {
        self.unrequested_ends().insert(task);
    }

    fn unrequested_ends(&self) -> MutexGuard<'_, BTreeSet<TaskId>> {
        self.unrequested_ends.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the log of a task whose container is about to be removed. A failure must not prevent that removal.
    pub(crate) async fn add(self: &Arc<Self>, task: TaskId) {
        let added = self.unblock(move |archive| {
            let status = archive.containers.status(&container_id(task)).ok();
            let Some((log, path)) = status.and_then(|status| archive.describe(&status)) else {
                return Ok(());
            };
            if archive.retention.is_expired(&log, Time::now()) || archive.disk.has_pressure() {
                return Ok(());
            }
            archive.directory.add(task, log, &path, archive.retention.log_bytes_max(archive.disk_bytes()))
        });
        match added.await {
            Ok(()) => self.added.notify_one(),
            Err(error) => tracing::warn!(%task, %error, "cannot archive the log of a task"),
        }
        self.unrequested_ends().remove(&task);
    }

    /// Keeps the log of the container with this full id, if it is that of a task and has exited.
    pub async fn add_container(self: &Arc<Self>, id: &str) {
        let exited =
            self.containers.status(id).ok().filter(|status| matches!(status.phase, Phase::Exited(_)));
        if let Some(task) = exited.and_then(|status| task_of(&status)) {
            self.add(task).await;
        }
    }

    /// Lists logs. Those of exited containers are included, since managers delete a task before its log is archived.
    pub async fn list(self: &Arc<Self>, filter: ArchiveFilter) -> Vec<ArchivedLog> {
        let listing = self.unblock(move |archive| {
            let exited = archive
                .containers
                .list()
                .into_iter()
                .filter(|status| matches!(status.phase, Phase::Exited(_)));
            let mut logs: Vec<ArchivedLog> =
                exited.filter_map(|status| Some(archive.describe(&status)?.0)).collect();
            logs.extend(archive.directory.entries().values().map(|entry| entry.log.clone()));
            logs.retain(|log| filter.matches(log));
            logs.sort_by(|a, b| a.task.cmp(&b.task));
            logs.dedup_by(|a, b| a.task == b.task);
            logs
        });
        listing.await
    }

    /// Reads the log of a task to its present end; returns `None` if this node does not have it.
    pub async fn read(
        self: &Arc<Self>,
        task: TaskId,
        query: LogQuery,
    ) -> Option<BoxStream<'static, io::Result<LogLine>>> {
        let path = self.unblock(move |archive| {
            let of_container = archive.containers.log_path(&container_id(task)).ok().flatten();
            archive.directory.log_path(task).or(of_container)
        });
        let batches = stream::try_unfold(LogReader::open(path.await?, query), |mut reader| async move {
            let (lines, reader) = spawn_blocking(move || (reader.batch(BATCH_LINES), reader)).await?;
            lines.map(|lines| (!lines.is_empty()).then_some((lines, reader)))
        });
        Some(batches.map_ok(|lines| stream::iter(lines).map(Ok)).try_flatten().boxed())
    }

    /// Deletes all logs.
    pub async fn clear(self: &Arc<Self>) {
        self.unblock(|archive| archive.directory.remove(|entries| entries.keys().copied().collect())).await;
    }

    /// Deletes the logs that exceed the limits, periodically and after additions.
    pub async fn enforce_limits_forever(self: Arc<Self>) {
        loop {
            self.unblock(Self::enforce_limits).await;
            tokio::time::sleep(CHECK_INTERVAL_MIN).await;
            let _timeout =
                tokio::time::timeout(CHECK_INTERVAL_MAX - CHECK_INTERVAL_MIN, self.added.notified()).await;
        }
    }

    fn enforce_limits(&self) {
        let state = match self.disk.low_space() {
            _ if self.disk.has_pressure() => DiskState::Pressure,
            Some(_) => DiskState::Low,
            None => DiskState::Normal,
        };
        self.directory
            .remove(|entries| self.retention.evictions(entries, self.disk_bytes(), state, Time::now()));
    }

    /// Returns the size of the file system; 0 if it is unknown.
    fn disk_bytes(&self) -> u64 {
        disk_space::headroom(self.disk.directory()).map_or(0, |(bytes, _)| bytes.total)
    }

    /// Returns the description and the path of a container's log, if it is that of a task that was started.
    fn describe(&self, status: &Status) -> Option<(ArchivedLog, PathBuf)> {
        let task = task_of(status)?;
        let path = self.containers.log_path(&status.id).ok()??;
        let (ended_at, failed) = match &status.phase {
            Phase::Created => return None,
            Phase::Running(_) | Phase::Paused(_) => (Time::now(), false),
            Phase::Exited(exit) => {
                let is_unrequested = self.unrequested_ends().contains(&task);
                (exit.finished_at.into(), has_failed(end_cause::exit(exit), is_unrequested))
            }
        };
        // After a power loss, the time of the exit is only an estimate.
        let ended_at =
            path.metadata().and_then(|file| file.modified()).map_or(ended_at, |at| ended_at.max(at.into()));
        // The name is SERVICE.SLOT.TASK, with the id of the node in place of slot 0.
        let slot = status.labels.get("com.docker.swarm.task.name")?.rsplit('.').nth(1)?.parse().unwrap_or(0);
        let (service, spec) =
            (status.labels.get(SERVICE_LABEL)?.clone(), self.containers.spec(&status.id).ok()?);
        Some((
            ArchivedLog {
                task: task.to_string(),
                service,
                slot,
                ended_at,
                failed,
                tty: spec.tty,
                attributes: spec.log.attributes,
            },
            path,
        ))
    }

    async fn unblock<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let archive = Arc::clone(self);
        spawn_blocking(move || work(&archive)).await.expect("operations on the archive do not panic")
    }
}

/// Returns `true` for the end of a task whose log must not be displaced by those of updates and reboots.
fn has_failed(agent::Exit { code, cause }: agent::Exit, is_unrequested: bool) -> bool {
    match cause {
        Some(EndCause::User) | None => is_unrequested,
        Some(cause) => cause.is_own() && code != 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_follows_from_the_cause_of_an_end() {
        for (code, cause, is_unrequested, expected) in [
            (0, EndCause::Exit, true, false),
            (143, EndCause::Exit, true, true),
            (137, EndCause::OutOfMemory, true, true),
            (1, EndCause::HostShutdown, true, false),
            (1, EndCause::User, false, false),
            (0, EndCause::User, true, true),
        ] {
            let exit = agent::Exit { code, cause: Some(cause) };

            assert_eq!(has_failed(exit, is_unrequested), expected, "{code} {cause:?}");
        }
    }
}
