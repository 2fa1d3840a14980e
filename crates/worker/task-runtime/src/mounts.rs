//! What the mounts of a task contain, and which other tasks use them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use agent::{DatabasePresence, ObservedProcesses, VolumeUser};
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
/// The time that the first task of a service on a directory gets to create a database, before a second replica starts.
const DATABASE_CREATION_TIME: Duration = Duration::from_secs(2);
/// The time that a task gets to open a database whose files exist. They may be a backup, so the wait has to end.
const DATABASE_OPENING_TIME: Duration = Duration::from_secs(15);

/// Returns the report on these mounts, or `None` if it would be empty.
pub fn report(mounts: &[DataMount], written: &[String], last: Option<&MountReport>) -> Option<MountReport> {
    let targets = |is_listed: &dyn Fn(&&DataMount) -> bool| {
        mounts.iter().filter(is_listed).take(TARGETS_MAX).map(|mount| mount.target.clone()).collect()
    };
    let report = MountReport {
        exclusive: targets(&|mount| mount.access == VolumeAccess::Exclusive),
        nested_databases: targets(&|mount| mount.is_nested_database),
        anonymous: targets(&|mount| mount.is_anonymous),
        written: targets(&|mount| mount.is_anonymous && written.contains(&mount.target)),
        local_databases: targets(&|mount| mount.is_local_database),
        empty: targets(&|mount| mount.is_empty_volume),
        populated: targets(&|mount| mount.is_populated && written.contains(&mount.target)),
        sqlite: targets(&|mount| !mount.sqlite_files.is_empty()),
        has_unchanged_databases: false,
        filled_directories: last.map(|last| last.filled_directories.clone()).unwrap_or_default(),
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
    let (mut all, service) = (engine.started_task_mounts(&sources), task.service.to_string());
    all.sort_by_key(|mount| mount.started_at);
    let is_of_service = |mount: &TaskMount| mount.labels.get(SERVICE_LABEL) == Some(&service);
    let own_id = task.id.to_string();
    let own_start = all.iter().find(|it| it.labels.get(TASK_LABEL) == Some(&own_id)).map(|it| it.started_at);
    // The oldest task of a service stands for all, since a later one would not have started beside its database.
    let mut examined: BTreeMap<_, (DatabasePresence, ObservedProcesses)> = BTreeMap::new();
    let mut users = Vec::new();
    for other in all.iter().filter(|mount| mount.is_running) {
        let Some(id) = other.labels.get(TASK_LABEL).and_then(|id| id.parse().ok()) else { continue };
        let key = (other.labels.get(SERVICE_LABEL), &other.source, &other.subpath);
        let (database, processes) = match (examined.get(&key).copied(), find_same(&own, other)) {
            (Some(known), _) => known,
            (None, None) => (DatabasePresence::None, ObservedProcesses::default()),
            (None, Some(own)) => {
                let of_other = engine.data_mounts(&container_id(id)).await;
                let of_other = find_same(&of_other, other);
                let open = of_other.and_then(|it| it.open_database.as_ref());
                let processes = ObservedProcesses {
                    is_starting: is_younger(other, DATABASE_OPENING_TIME),
                    has_database_open: open.is_some(),
                    has_same_database_open: open.is_some() && open == own.open_database.as_ref(),
                    has_other_directory: open.zip(of_other).is_some_and(|(open, mount)| {
                        let own_paths = engine.configured_paths(&container_id(task.id), &own.target);
                        open.is_avoided_by(
                            &own_paths,
                            &engine.configured_paths(&container_id(id), &mount.target),
                        )
                    }),
                    has_same_executable_and_target: of_other.is_some_and(|it| it.target == own.target)
                        && engine.has_same_executable(&container_id(task.id), &container_id(id)),
                };
                (database_presence(own, of_other, other, &all).await, processes)
            }
        };
        // Replicas are examined one by one if they have a directory each, or may open their database in any order.
        let is_own_open = find_same(&own, other).is_some_and(|own| own.open_database.is_some());
        if !processes.has_other_directory && (processes.has_database_open || !is_own_open) {
            examined.insert(key, (database, processes));
        }
        users.push(VolumeUser {
            task: id,
            container: other.container.clone(),
            volume: other.source.clone(),
            is_writer: !other.read_only,
            database,
            processes,
            is_older: own_start.is_none_or(|own| other.started_at < own),
            is_same_service: is_of_service(other),
            has_other_options: volumes.get(&other.source).is_some_and(|options| *options != other.options),
            is_first_use: !all.iter().any(|mount| is_of_service(mount) && mount.source == other.source),
        });
    }
    users
}

fn find_same<'a>(mounts: &'a [DataMount], other: &TaskMount) -> Option<&'a DataMount> {
    let same = mounts.iter().filter(|mount| mount.source == other.source && mount.subpath == other.subpath);
    same.max_by_key(|mount| mount.access == VolumeAccess::Exclusive)
}

/// After a step of the clock, a start may lie in the future.
fn is_younger(mount: &TaskMount, time: Duration) -> bool {
    mount.started_at.elapsed().is_ok_and(|age| age < time)
}

/// Tells whether a directory has a database. Only the image, target or declaration of the other task may show that.
async fn database_presence(
    own: &DataMount,
    of_other: Option<&DataMount>,
    other: &TaskMount,
    all: &[TaskMount],
) -> DatabasePresence {
    let is_whole = |mount: &DataMount| mount.access == VolumeAccess::Exclusive && !mount.is_nested_database;
    if is_whole(own) || of_other.is_some_and(is_whole) {
        return DatabasePresence::Whole;
    }
    let Some(of_other) = of_other else { return DatabasePresence::None };
    if of_other.is_nested_database {
        return DatabasePresence::Nested;
    }
    let mut of_service = all.iter().filter(|mount| {
        mount.source == other.source && mount.labels.get(SERVICE_LABEL) == other.labels.get(SERVICE_LABEL)
    });
    let is_first_start = of_service.all(|mount| is_younger(mount, DATABASE_CREATION_TIME));
    let may_open = of_other.may_become_exclusive && is_younger(other, DATABASE_OPENING_TIME);
    if may_open && (is_first_start || of_other.has_database_files().await) {
        DatabasePresence::Pending
    } else {
        DatabasePresence::None
    }
}
