//! What the mounts of a task contain, and which other tasks use them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use agent::VolumeUser;
use engine::{DataMount, Engine, TaskMount};
use engine_json::container::SERVICE_LABEL;
use model::{Labels, MountReport, Task, TaskId, VolumeAccess};
use timing::Backoff;

use crate::{TASK_LABEL, container_id};

/// The pauses between two looks at the files: a database creates its files soon after its start.
const POLL_BACKOFF: Backoff = Backoff { min: Duration::from_millis(100), max: Duration::from_secs(5) };
/// The pause after a search for written files, as a multiple of its duration: an image may put many files into a volume.
pub const SCAN_PAUSE_FACTOR: u32 = 200;
pub const SCAN_PAUSE_MAX: Duration = Duration::from_secs(300);
/// Bounds each list of a report, which managers store in the task. An image may have any number of volumes.
pub const TARGETS_MAX: usize = 16;

/// Returns the report on these mounts, or `None` if it would be empty.
pub fn report(mounts: &[DataMount], written: &[String], last: Option<&MountReport>) -> Option<MountReport> {
    let targets = |is_listed: &dyn Fn(&&DataMount) -> bool| {
        mounts.iter().filter(is_listed).take(TARGETS_MAX).map(|mount| mount.target.clone()).collect()
    };
    let report = MountReport {
        exclusive: targets(&|mount| mount.access == VolumeAccess::Exclusive),
        anonymous: targets(&|mount| mount.is_anonymous),
        written: targets(&|mount| mount.is_anonymous && written.contains(&mount.target)),
        local_databases: targets(&|mount| mount.is_local_database),
        empty: targets(&|mount| mount.is_empty_volume),
        populated: targets(&|mount| mount.is_populated && written.contains(&mount.target)),
        sqlite: targets(&|mount| !mount.sqlite_files.is_empty()),
        has_unchanged_databases: false,
        written_directories: last.map(|last| last.written_directories.clone()).unwrap_or_default(),
    };
    (report != MountReport::default()).then_some(report)
}

/// Waits until the report on a task differs from the last one; forever if the task has no writable mounts.
pub async fn wait_for_change(
    engine: &Engine,
    task: TaskId,
    last: Option<&MountReport>,
) -> Option<MountReport> {
    let (id, mut interval) = (container_id(task), POLL_BACKOFF.min);
    let mut written = last.map(|report| report.written.clone()).unwrap_or_default();
    let mut next_scan = Instant::now();
    loop {
        let mounts = engine.data_mounts(&id).await;
        if mounts.is_empty() {
            return std::future::pending().await;
        }
        let now = Instant::now();
        if now >= next_scan {
            for mount in mounts.iter().filter(|mount| mount.is_anonymous) {
                if !written.contains(&mount.target) && engine.is_written_by_task(&mount.source).await {
                    written.push(mount.target.clone());
                }
            }
            next_scan = now + (now.elapsed() * SCAN_PAUSE_FACTOR).min(SCAN_PAUSE_MAX);
        }
        let report = report(&mounts, &written, last);
        if report.as_ref() != last {
            return report;
        }
        tokio::time::sleep(interval).await;
        interval = POLL_BACKOFF.next(interval);
    }
}

/// Returns the running tasks that mount one of these named volumes, or anything to which the task's container can write.
pub async fn users(engine: &Engine, task: &Task, volumes: &BTreeMap<String, Labels>) -> Vec<VolumeUser> {
    let own = engine.data_mounts(&container_id(task.id)).await;
    let sources: Vec<String> = volumes.keys().chain(own.iter().map(|mount| &mount.source)).cloned().collect();
    let (all, service) = (engine.started_task_mounts(&sources), task.service.to_string());
    let is_of_service = |mount: &TaskMount| mount.labels.get(SERVICE_LABEL) == Some(&service);
    // Only the image, target or declaration of another service may show the database. One of its tasks is examined.
    let mut examined = BTreeMap::from([(Some(&service), Vec::new())]);
    let mut users = Vec::new();
    for other in all.iter().filter(|mount| mount.is_running) {
        let Some(id) = other.labels.get(TASK_LABEL).and_then(|id| id.parse().ok()) else { continue };
        let other_service = other.labels.get(SERVICE_LABEL);
        let of_other = match examined.remove(&other_service) {
            Some(mounts) => mounts,
            None => engine.data_mounts(&container_id(id)).await,
        };
        let is_same = |mount: &DataMount| mount.source == other.source && mount.subpath == other.subpath;
        let has_database =
            own.iter().chain(&of_other).any(|it| is_same(it) && it.access == VolumeAccess::Exclusive);
        examined.insert(other_service, of_other);
        users.push(VolumeUser {
            task: id,
            container: other.container.clone(),
            volume: other.source.clone(),
            is_writer: !other.read_only,
            is_exclusive: has_database && own.iter().any(is_same),
            is_same_service: is_of_service(other),
            has_other_options: volumes.get(&other.source).is_some_and(|options| *options != other.options),
            is_first_use: !all.iter().any(|mount| is_of_service(mount) && mount.source == other.source),
        });
    }
    users
}
