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
/// The mode of a link in `/proc/PID/fd` to a file that is open for reading and writing. Copies only do one of them.
const READ_WRITE: u32 = 0o600;

/// The times at which a container last had a nested database open, by the targets of its mounts.
#[derive(Default)]
pub(crate) struct OpenDatabases(Mutex<BTreeMap<String, Instant>>);

impl Engine {
    /// Returns `true` if a container has a database open below the top of `dir`, which it mounts at `target`. It blocks.
    pub(crate) fn has_nested_database(&self, id: &ContainerId, target: &str, dir: &Path) -> bool {
        let Ok(entry) = self.entry(id) else { return false };
        let mut seen_at = entry.open_databases.0.lock().unwrap_or_else(PoisonError::into_inner);
        let age = seen_at.get(target).map(Instant::elapsed);
        if age.is_none_or(|age| age > OPEN_TIME / 2) {
            let list_processes = self.containers().process_list(id);
            let paths = list_processes().into_iter().take(PROCESSES_MAX).flat_map(open_paths);
            if has_database_at(paths, Path::new(target), dir) {
                seen_at.insert(target.to_owned(), Instant::now());
                return true;
            }
        }
        age.is_some_and(|age| age < OPEN_TIME)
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

/// Returns `true` if one of these paths of a container is in a database below `target`, which is `dir` on the host.
fn has_database_at(paths: impl Iterator<Item = PathBuf>, target: &Path, dir: &Path) -> bool {
    let mut examined = BTreeSet::new();
    for path in paths {
        let Ok(below) = path.strip_prefix(target) else { continue };
        for parent in below.ancestors().filter(|parent| !parent.as_os_str().is_empty()) {
            let is_new = examined.len() < DIRECTORIES_MAX && examined.insert(parent.to_owned());
            if is_new && is_database(&dir.join(parent)) {
                return true;
            }
        }
    }
    false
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
            let paths = std::iter::once(PathBuf::from(path));

            assert_eq!(has_database_at(paths, Path::new("/app"), dir.path()), expected, "{path}");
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
