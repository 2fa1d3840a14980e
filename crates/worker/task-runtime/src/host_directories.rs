//! The host directories in which a task has files, and those that it must find.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use agent::{DirectoryContents, RuntimeError, TaskAssignment};
use engine::Engine;
use model::{EndCause, ErrorDetail, Mount, MountKind, MountReport, TaskVolume, is_host_directory};

use crate::container_id;
use crate::mounts::{SCAN_PAUSE_FACTOR, SCAN_PAUSE_MAX, TARGETS_MAX};

/// The shortest pause between two searches. Until the first file is reported, the replica may leave its node.
const SCAN_PAUSE_MIN: Duration = Duration::from_millis(500);
/// The pause while no written file can bind the replica.
const FILLED_SCAN_PAUSE: Duration = Duration::from_secs(10);

/// Returns what differs from the last report, and lets the node record which of the paths are on separate file systems.
pub async fn examine(
    engine: &Engine,
    assignment: &TaskAssignment,
    last: Option<&MountReport>,
) -> Vec<DirectoryContents> {
    let written = newly_written(engine, assignment, last).await;
    let mut changes = Vec::from_iter(written.into_iter().map(DirectoryContents::Written));
    for path in data_paths(assignment) {
        let is_accepted = assignment.task.volumes.iter().any(|it| it.name == path && it.id.is_none());
        engine.record_file_system(path, is_accepted).await;
        let was_filled = last.is_some_and(|report| report.filled_directories.iter().any(|it| it == path));
        match (was_filled, engine.is_filled_directory(path).await) {
            (false, true) => changes.push(DirectoryContents::Filled(path.to_owned())),
            (true, false) => changes.push(DirectoryContents::Empty(path.to_owned())),
            (false, false) | (true, true) => {}
        }
    }
    changes
}

fn data_paths(assignment: &TaskAssignment) -> BTreeSet<&str> {
    assignment.spec.mounts().filter_map(Mount::data_directory).take(TARGETS_MAX).collect()
}

/// Returns the directories with written files that the last report lacks.
async fn newly_written(
    engine: &Engine,
    assignment: &TaskAssignment,
    last: Option<&MountReport>,
) -> Vec<TaskVolume> {
    let (container, mut written) = (container_id(assignment.task.id), Vec::new());
    for path in unwritten(assignment, last) {
        // The files of a database or a bound directory are the data of the replica, whoever has written them.
        let is_bound = |it: &TaskVolume| it.name == path;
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

/// Waits until something differs from the last report; forever if nothing can.
pub async fn wait_for_change(
    engine: &Engine,
    assignment: &TaskAssignment,
    last: Option<&MountReport>,
) -> Vec<DirectoryContents> {
    let may_bind = !unwritten(assignment, last).is_empty();
    if !may_bind && data_paths(assignment).is_empty() {
        return std::future::pending().await;
    }
    let pause_min = if may_bind { SCAN_PAUSE_MIN } else { FILLED_SCAN_PAUSE };
    loop {
        let started = Instant::now();
        let changes = examine(engine, assignment, last).await;
        if !changes.is_empty() {
            return changes;
        }
        tokio::time::sleep((started.elapsed() * SCAN_PAUSE_FACTOR).min(SCAN_PAUSE_MAX).max(pause_min)).await;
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

/// Returns a directory for whose data a task has to wait: a bound one that is not at its path, or any other whose file
/// system is not mounted.
pub async fn first_missing(engine: &Engine, assignment: &TaskAssignment) -> Option<String> {
    let volumes = &assignment.task.volumes;
    for TaskVolume { name, id } in volumes.iter().filter(|it| is_host_directory(&it.name)) {
        if let Some(id) = id
            && !engine.has_directory(name, *id).await
        {
            return Some(name.clone());
        }
    }
    for path in data_paths(assignment).into_iter().filter(|path| volumes.iter().all(|it| it.name != *path)) {
        if engine.awaits_file_system(path, creates_path(assignment, path)).await {
            return Some(path.to_owned());
        }
    }
    None
}

/// Rejects a task on a node whose directory is empty, as on one that lacks the path. Its successor tries another node.
pub async fn check_required(engine: &Engine, assignment: &TaskAssignment) -> Result<(), RuntimeError> {
    for path in assignment.task.required_directories() {
        if engine.would_be_empty(path, creates_path(assignment, path)).await {
            let message =
                format!("bind source path is empty: {path}; the replica had files there on another node");
            let detail = ErrorDetail::MissingDirectoryData { path: path.to_owned() };
            return Err(
                RuntimeError::with_cause(EndCause::MissingBindSource, message).with_detail(Some(detail))
            );
        }
    }
    Ok(())
}

fn creates_path(assignment: &TaskAssignment, path: &str) -> bool {
    let mut mounts = assignment.spec.mounts().filter(|mount| mount.host_directory() == Some(path));
    mounts.any(|mount| matches!(&mount.kind, MountKind::Bind(options) if options.create_mountpoint))
}
