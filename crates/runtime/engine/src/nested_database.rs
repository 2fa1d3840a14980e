//! Finds databases below the top of a mount.
//!
//! Their files alone prove nothing, since they may be a backup, an upload, or the data of another service in a checkout.
//! What counts is that the processes of a container have them open, which is also independent of the size of the mount.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use model::DATABASE_FILES;

use crate::engine::run_blocking;
use crate::{ContainerId, DataMount, Engine};

/// The bounds of a look at the open files, which is repeated while a task runs. A server opens its database early, so it
/// has low process ids and file descriptors.
const PROCESSES_MAX: usize = 256;
const DESCRIPTORS_MAX: usize = 128;
/// The bounds of the directories that are examined in a mount, and of the entries that are read in each.
const DIRECTORIES_MAX: usize = 512;
const ENTRIES_MAX: usize = 256;
/// Leaves room for the siblings of a folder of uploads.
const SUBDIRECTORIES_MAX: usize = 32;
/// The time for which a database counts as open after it was seen so. Images restart their server after its initialization.
const OPEN_TIME: Duration = Duration::from_secs(60);
/// The time for which a look is reused, as by tasks that wait. The process that it has found may only be an entrypoint.
const REUSE_TIME: Duration = Duration::from_millis(200);
/// The mode of a link in `/proc/PID/fd` to a file that is open for reading and writing. Copies only do one of them.
const READ_WRITE: u32 = 0o600;

/// A database that a process of a container has open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenDatabase {
    /// Relative to the mount.
    pub(crate) directory: PathBuf,
    /// Tells a second server from a client that works in the directory.
    process_name: Vec<u8>,
}

/// The database that a container last had open, and when, by the targets of its mounts.
#[derive(Default)]
pub(crate) struct OpenDatabases(Mutex<BTreeMap<String, (Instant, OpenDatabase)>>);

impl Engine {
    /// Returns the database that a container has open in `dir`, which it mounts at `target`. It blocks.
    pub(crate) fn open_database(
        &self,
        id: &ContainerId,
        target: &str,
        dir: &Path,
        is_whole: bool,
    ) -> Option<OpenDatabase> {
        let entry = self.entry(id).ok()?;
        let mut seen = entry.open_databases.0.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.get(target).is_none_or(|(at, _)| at.elapsed() > REUSE_TIME) {
            let list_processes = self.containers().process_list(id);
            let found = list_processes().into_iter().take(PROCESSES_MAX).find_map(|pid| {
                let directory = database_at(&open_paths(pid), Path::new(target), dir, is_whole)?;
                Some(OpenDatabase {
                    directory,
                    process_name: std::fs::read(format!("/proc/{pid}/comm")).ok()?,
                })
            });
            seen.extend(found.map(|database| (target.to_owned(), (Instant::now(), database))));
        }
        seen.get(target).filter(|(at, _)| at.elapsed() < OPEN_TIME).map(|(_, database)| database.clone())
    }
}

impl DataMount {
    /// Returns `true` if a bounded search finds the files of a database at any depth, whether or not they are open.
    pub async fn has_database_files(&self) -> bool {
        let path = self.path.clone();
        run_blocking(move || contains_database(path)).await
    }
}

/// Returns the paths in its container that a process uses as a server would. PostgreSQL and Redis may have no file open,
/// but work in their directory. Unlike a shell in a folder of backups, they also have a socket.
fn open_paths(pid: i32) -> Vec<PathBuf> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let (mut paths, mut has_socket) = (Vec::new(), false);
    for descriptor in process.join("fd").read_dir().into_iter().flatten().flatten().take(DESCRIPTORS_MAX) {
        let Ok(path) = descriptor.path().read_link() else { continue };
        if path.is_relative() {
            has_socket |= path.to_string_lossy().starts_with("socket:");
        } else if descriptor.metadata().is_ok_and(|link| link.mode() & READ_WRITE == READ_WRITE) {
            paths.extend(path.parent().map(Path::to_owned));
        }
    }
    if has_socket {
        paths.extend(process.join("cwd").read_link());
    }
    paths
}

/// Returns the database that has one of these paths of a container, relative to `target`, which is `dir` on the host.
/// If the whole directory is known to be one, it needs no known files.
fn database_at(paths: &[PathBuf], target: &Path, dir: &Path, is_whole: bool) -> Option<PathBuf> {
    let mut inside = paths.iter().filter_map(|path| path.strip_prefix(target).ok());
    if is_whole {
        return inside.next().map(|_| PathBuf::new());
    }
    let parents =
        BTreeSet::from_iter(inside.flat_map(Path::ancestors).filter(|it| !it.as_os_str().is_empty()));
    parents
        .into_iter()
        .take(DIRECTORIES_MAX)
        .find(|parent| is_database(&dir.join(parent)))
        .map(Path::to_owned)
}

/// Searches breadth first, and follows no symbolic link.
fn contains_database(top: PathBuf) -> bool {
    let mut directories = VecDeque::from([top]);
    for _ in 0..DIRECTORIES_MAX {
        let Some(dir) = directories.pop_front() else { break };
        if is_database(&dir) {
            return true;
        }
        let entries = dir.read_dir().into_iter().flatten().flatten().take(ENTRIES_MAX);
        let subdirectories = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        directories.extend(subdirectories.take(SUBDIRECTORIES_MAX).map(|entry| entry.path()));
    }
    false
}

fn is_database(dir: &Path) -> bool {
    DATABASE_FILES.iter().any(|name| dir.join(name).symlink_metadata().is_ok())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    fn create(dir: &Path, file: &str) {
        fs::create_dir_all(dir.join(file).parent().unwrap()).unwrap();
        fs::write(dir.join(file), "").unwrap();
    }

    #[test]
    fn only_a_path_in_a_database_shows_its_server() {
        let dir = tempfile::tempdir().unwrap();
        create(dir.path(), "a/b/c/pg/PG_VERSION");
        create(dir.path(), "wiki/pages.sqlite");
        for (path, expected) in [
            ("/app/a/b/c/pg", true),
            ("/app/a/b/c/pg/pg_wal", true),
            ("/app/a/b/c", false),
            ("/app", false),
            ("/app/wiki", false),
            ("/other/a/b/c/pg", false),
        ] {
            let find = |is_whole| database_at(&[path.into()], Path::new("/app"), dir.path(), is_whole);

            assert_eq!(find(false), expected.then(|| PathBuf::from("a/b/c/pg")), "{path}");
            assert_eq!(find(true), path.starts_with("/app").then(PathBuf::new), "{path}");
        }
    }

    #[test]
    fn file_that_is_copied_is_not_open_as_a_database() {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().canonicalize().unwrap();
        create(&top, "db/ibdata1");
        let file = top.join("db/ibdata1");
        let is_open = || open_paths(std::process::id().try_into().unwrap()).contains(&top.join("db"));

        let _copied = (File::open(&file).unwrap(), File::create(&file).unwrap());
        assert!(!is_open());

        let _served = File::options().read(true).write(true).open(&file).unwrap();
        assert!(is_open());
    }

    #[test]
    fn search_passes_many_uploads_and_follows_no_link() {
        let (dir, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        for number in 0..2 * DIRECTORIES_MAX {
            create(dir.path(), &format!("uploads/{number}/picture"));
        }
        create(outside.path(), "PG_VERSION");
        std::os::unix::fs::symlink(outside.path(), dir.path().join("link")).unwrap();
        assert!(!contains_database(dir.path().to_owned()));

        create(dir.path(), "var/postgres/data/PG_VERSION");
        assert!(contains_database(dir.path().to_owned()));
    }
}
