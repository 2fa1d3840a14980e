//! The host directories that a task has written to, and those that it must find.

use std::time::{Duration, Instant};

use agent::TaskAssignment;
use engine::Engine;
use model::{MountReport, TaskVolume, VolumeId, is_host_directory, is_system_path};

use crate::container_id;
use crate::mounts::{SCAN_PAUSE_FACTOR, SCAN_PAUSE_MAX, TARGETS_MAX};

/// The shortest pause between two searches. Until the first file is reported, the replica may leave its node.
const SCAN_PAUSE_MIN: Duration = Duration::from_millis(500);

/// Returns the directories with written files that the last report lacks.
pub async fn newly_written(
    engine: &Engine,
    assignment: &TaskAssignment,
    last: Option<&MountReport>,
) -> Vec<TaskVolume> {
    let (container, mut written) = (container_id(assignment.task.id), Vec::new());
    for path in unwritten(assignment, last) {
        // The files of a database or a bound directory are the data of the replica, whoever has written them.
        let is_bound = |it: &TaskVolume| it.name == path && it.id != Some(VolumeId::MOUNTED_DIRECTORY);
        let mut mounts = assignment.spec.mounts().filter(|mount| mount.host_directory() == Some(path));
        let has_database = mounts.any(|mount| last.is_some_and(|report| report.is_exclusive(&mount.target)));
        let id = match has_database || assignment.task.volumes.iter().any(is_bound) {
            true => engine.filled_directory_id(path).await,
            false => engine.written_directory_id(&container, path).await,
        };
        if let Some(id) = id {
            written.push(TaskVolume { name: path.to_owned(), id: Some(id) });
        }
    }
    written
}

/// Waits until there are such directories; forever if there can be none.
pub async fn wait_until_written(
    engine: &Engine,
    assignment: &TaskAssignment,
    last: Option<&MountReport>,
) -> Vec<TaskVolume> {
    if unwritten(assignment, last).is_empty() {
        return std::future::pending().await;
    }
    loop {
        let started = Instant::now();
        let written = newly_written(engine, assignment, last).await;
        if !written.is_empty() {
            return written;
        }
        tokio::time::sleep((started.elapsed() * SCAN_PAUSE_FACTOR).clamp(SCAN_PAUSE_MIN, SCAN_PAUSE_MAX))
            .await;
    }
}

/// Returns the paths that may bind the replica and are not reported yet. That of a database always counts.
fn unwritten<'a>(assignment: &'a TaskAssignment, last: Option<&MountReport>) -> Vec<&'a str> {
    let is_reported =
        |path: &str| last.is_some_and(|it| it.written_directories.iter().any(|it| it.name == path));
    // A global service has no slots to bind, and a job only follows the services that it works for.
    let (has_slot, is_job) = (assignment.task.slot != 0, assignment.task.is_job);
    let paths = assignment.spec.mounts().filter_map(|mount| {
        let has_database = last.is_some_and(|report| report.is_exclusive(&mount.target));
        if has_database {
            mount.host_directory()
        } else {
            mount.writable_host_directory().filter(|_| has_slot)
        }
    });
    paths.take(TARGETS_MAX).filter(|path| !is_job && !is_reported(path)).collect()
}

/// Returns the host paths of a task that have files on a file system that may be mounted late.
pub async fn mounted(engine: &Engine, assignment: &TaskAssignment) -> Vec<String> {
    let paths = assignment.spec.mounts().filter_map(model::Mount::host_directory);
    let mut mounted = Vec::new();
    for path in Vec::from_iter(paths.filter(|path| !is_system_path(path)).take(TARGETS_MAX)) {
        if engine.is_mounted_with_files(path).await {
            mounted.push(path.to_owned());
        }
    }
    mounted
}

/// Returns a bound directory of a task whose data is not at its path.
pub async fn first_missing(engine: &Engine, assignment: &TaskAssignment) -> Option<String> {
    for TaskVolume { name, id } in assignment.task.volumes.iter().filter(|it| is_host_directory(&it.name)) {
        if let Some(id) = id
            && !engine.has_directory(name, *id).await
        {
            return Some(name.clone());
        }
    }
    None
}
