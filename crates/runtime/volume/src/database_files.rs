//! Finds databases of SQLite, and tells whether the files of a database were written.

use std::collections::VecDeque;
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use archive::Root;
use archive::platform::{Confinement, open_regular};
use nix::fcntl::OFlag;

use crate::is_on_network_storage;

const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";
/// The size of a database is a multiple of this, so that few other files have to be opened.
const SQLITE_PAGE_BYTES_MIN: u64 = 512;
/// The bounds of the search for SQLite, which is repeated while a task runs. Programs keep it near the top of their directory.
const SQLITE_DIRECTORIES_MAX: usize = 16;
const SQLITE_ENTRIES_MAX: usize = 128;
/// Bounds the search for a written file, which delays the report that a task has ended.
const EXAMINED_ENTRIES_MAX: usize = 100_000;
/// The times of files lag behind the clock by up to one tick of the kernel.
const TICK_MAX: Duration = Duration::from_millis(10);

/// Returns the databases of SQLite near the top of a directory, or the path itself if it is one.
pub fn sqlite_files(path: &Path) -> Vec<PathBuf> {
    let Ok(path) = path.canonicalize() else { return Vec::new() };
    if path.metadata().is_ok_and(|metadata| is_sqlite(&path, &metadata)) {
        return vec![path];
    }
    let (mut directories, mut found) = (VecDeque::from([path]), Vec::new());
    for _ in 0..SQLITE_DIRECTORIES_MAX {
        let Some(dir) = directories.pop_front() else { break };
        for entry in dir.read_dir().into_iter().flatten().flatten().take(SQLITE_ENTRIES_MAX) {
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.is_dir() {
                directories.push_back(entry.path());
            } else if is_sqlite(&entry.path(), &metadata) {
                found.push(entry.path());
            }
        }
    }
    found
}

/// Returns `true` for a database of SQLite, and for a file that is named like one of its journals.
pub(crate) fn belongs_to_sqlite(name: &str, file: &File) -> bool {
    let mut header = [0; SQLITE_HEADER.len()];
    ["-wal", "-shm", "-journal"].iter().any(|suffix| name.ends_with(suffix))
        || file.read_exact_at(&mut header, 0).is_ok() && header == *SQLITE_HEADER
}

fn is_sqlite(path: &Path, metadata: &Metadata) -> bool {
    let has_whole_pages = metadata.len() > 0 && metadata.len().is_multiple_of(SQLITE_PAGE_BYTES_MIN);
    metadata.is_file() && has_whole_pages && read_header(path) == Some(*SQLITE_HEADER)
}

/// A container may have replaced any part of the path by a symbolic link or a device.
fn read_header(path: &Path) -> Option<[u8; SQLITE_HEADER.len()]> {
    let root = Root::open(Path::new("/")).ok()?;
    let mut file = open_regular(&root, path, OFlag::O_RDONLY, Confinement::InRootWithoutSymlinks).ok()??;
    let mut header = [0; SQLITE_HEADER.len()];
    file.read_exact(&mut header).ok()?;
    Some(header)
}

/// Returns `true` if neither a database of SQLite nor its journal was written since a time.
pub fn is_sqlite_unchanged(file: &Path, since: SystemTime) -> bool {
    let is_unchanged = |suffix: &str| {
        let mut path = file.as_os_str().to_owned();
        path.push(suffix);
        match Path::new(&path).symlink_metadata() {
            Ok(metadata) => is_older(&metadata, since),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    };
    has_local_clock(file) && ["", "-wal", "-journal"].into_iter().all(is_unchanged)
}

/// Returns `true` if a directory has files, and certainly none was written since a time.
///
/// Owners, modes and the times of directories do not count: images set the former, and may create and delete a lock file,
/// before they refuse to start.
pub fn is_directory_unchanged(dir: &Path, since: SystemTime) -> bool {
    has_local_clock(dir) && has_only_older_files(dir, since).unwrap_or(false)
}

fn has_only_older_files(dir: &Path, since: SystemTime) -> io::Result<bool> {
    let (mut directories, mut entry_count, mut has_files) = (VecDeque::from([dir.to_owned()]), 0, false);
    while let Some(dir) = directories.pop_front() {
        for entry in dir.read_dir()? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            entry_count += 1;
            if entry_count > EXAMINED_ENTRIES_MAX || metadata.is_file() && !is_older(&metadata, since) {
                return Ok(false);
            }
            has_files |= metadata.is_file();
            if metadata.is_dir() {
                directories.push_back(entry.path());
            }
        }
    }
    Ok(has_files)
}

fn is_older(metadata: &Metadata, time: SystemTime) -> bool {
    metadata.modified().is_ok_and(|modified| time.duration_since(modified).is_ok_and(|age| age > TICK_MAX))
}

/// A file server sets the times of files by its own clock.
fn has_local_clock(path: &Path) -> bool {
    is_on_network_storage(path).is_ok_and(|is_on_network| !is_on_network)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn write_old_file(path: &Path, content: &[u8]) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
        let file = File::options().write(true).open(path).unwrap();
        file.set_len(4096).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }

    fn an_hour_ago() -> SystemTime {
        SystemTime::now() - Duration::from_secs(3600)
    }

    #[test]
    fn sqlite_is_recognized_by_its_header() {
        let dir = tempfile::tempdir().unwrap();
        let pages = dir.path().canonicalize().unwrap().join("wiki/pages");
        write_old_file(&dir.path().join("Thumbs.db"), b"pictures");
        write_old_file(&pages, SQLITE_HEADER);

        assert_eq!(sqlite_files(dir.path()), std::slice::from_ref(&pages));
        assert_eq!(sqlite_files(&pages), std::slice::from_ref(&pages));
    }

    #[test]
    fn sqlite_changes_with_its_journal_but_not_with_a_log_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let pages = dir.path().join("pages");
        write_old_file(&pages, SQLITE_HEADER);
        fs::write(dir.path().join("error.log"), "unknown setting").unwrap();
        assert!(is_sqlite_unchanged(&pages, an_hour_ago()));

        fs::write(dir.path().join("pages-wal"), "migration").unwrap();
        assert!(!is_sqlite_unchanged(&pages, an_hour_ago()));
    }

    #[test]
    fn directory_changes_with_any_file_but_not_with_a_deleted_lock() {
        let dir = tempfile::tempdir().unwrap();
        assert!(!is_directory_unchanged(dir.path(), an_hour_ago()), "it may not be mounted");

        write_old_file(&dir.path().join("global/pg_control"), b"15");
        fs::write(dir.path().join("postmaster.pid"), "1").unwrap();
        fs::remove_file(dir.path().join("postmaster.pid")).unwrap();
        assert!(is_directory_unchanged(dir.path(), an_hour_ago()));

        fs::write(dir.path().join("global/pg_control"), "16").unwrap();
        assert!(!is_directory_unchanged(dir.path(), an_hour_ago()));
    }
}
