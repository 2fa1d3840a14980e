//! Atomic replacement of small files.
//!
//! [`replace`] writes a temporary file beside the target and renames it, so that a reader, or the next process after a
//! crash, finds either the old or the new contents.
//!
//! The temporary file has a fixed name and is locked while it is written. A crash therefore leaves at most one per
//! target, which the next replacement uses again; crates such as `tempfile` choose random names, whose leftovers
//! accumulate.
//!
//! It never removes or reads the target, and does not create directories.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::{File, FileSystem, OpenMode, RealFileSystem};

/// What is synced to disk when a file is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SyncMode {
    /// Nothing. After a power failure, the file may have the old or the new contents, or be empty.
    None,
    /// The file. After a power failure, it has the old or the new contents.
    File,
    /// The file and its directory. Once the call has returned, the new contents survive a power failure.
    FileAndDirectory,
}

/// The error of a replacement. The target is unchanged, unless only its directory could not be synced.
#[derive(Debug, thiserror::Error)]
#[error("write {}", .path.display())]
pub struct Error {
    /// The target.
    pub path: PathBuf,
    pub source: io::Error,
}

impl From<Error> for io::Error {
    /// Keeps the kind, and includes the path in the message.
    fn from(error: Error) -> Self {
        Self::new(error.source.kind(), format!("{error}: {}", error.source))
    }
}

/// Replaces a file atomically, or creates it. As in `open(2)`, the umask applies to `mode`.
///
/// Concurrent replacements of a file, also by other processes, take place one after the other.
pub fn replace(path: &Path, contents: &[u8], mode: u32, sync: SyncMode) -> Result<(), Error> {
    replace_in(&RealFileSystem, path, contents, mode, sync)
}

/// Like [`replace`], in any file system.
pub fn replace_in(
    file_system: &dyn FileSystem,
    path: &Path,
    contents: &[u8],
    mode: u32,
    sync: SyncMode,
) -> Result<(), Error> {
    let replaced = open_locked(file_system, &temporary_path(path), mode)
        .and_then(|file| write(file_system, file, path, contents, sync));
    replaced.map_err(|source| Error { path: path.to_owned(), source })
}

/// Returns the path of the temporary file for a target: `.NAME.tmp` in the same directory.
pub fn temporary_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(".tmp");
    path.with_file_name(name)
}

/// Opens the temporary file, once no other writer uses it, and empties it.
fn open_locked(file_system: &dyn FileSystem, path: &Path, mode: u32) -> io::Result<Box<dyn File>> {
    loop {
        let file = file_system.open(path, OpenMode::Create { mode })?;
        match file.lock() {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            locked => locked?,
        }
        let locked = file.metadata()?;
        // The writer that held the lock has renamed or removed the file.
        let is_current = file_system
            .metadata(path)
            .is_ok_and(|metadata| (metadata.device, metadata.inode) == (locked.device, locked.inode));
        if !is_current {
            continue;
        }
        if locked.size_bytes > 0 {
            file.set_len(0)?;
        }
        return Ok(file);
    }
}

fn write(
    file_system: &dyn FileSystem,
    mut file: Box<dyn File>,
    path: &Path,
    contents: &[u8],
    sync: SyncMode,
) -> io::Result<()> {
    let temporary = temporary_path(path);
    let written = file.write_all(contents).and_then(|()| match sync {
        SyncMode::None => Ok(()),
        SyncMode::File | SyncMode::FileAndDirectory => file.sync_all(),
    });
    written.and_then(|()| file_system.rename(&temporary, path)).inspect_err(|_| {
        // On a full disk, it would remain with a part of the contents. The first error is the one to report.
        let _ = file_system.remove_file(&temporary);
    })?;
    match sync {
        SyncMode::None | SyncMode::File => Ok(()),
        SyncMode::FileAndDirectory => {
            let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
            file_system.sync_dir(directory.unwrap_or(Path::new(".")))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn names(directory: &Path) -> Vec<OsString> {
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name()).collect()
    }

    #[test]
    fn contents_are_replaced_and_nothing_else_is_left() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state.json");

        for (contents, sync) in
            [("first", SyncMode::None), ("2nd", SyncMode::File), ("third", SyncMode::FileAndDirectory)]
        {
            replace(&path, contents.as_bytes(), 0o600, sync).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), contents);
        }

        assert_eq!(names(directory.path()), ["state.json"]);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn temporary_file_of_a_crash_is_used_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state.json");
        fs::write(temporary_path(&path), "a part that is longer than the new contents").unwrap();

        replace(&path, b"new", 0o600, SyncMode::None).unwrap();

        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(names(directory.path()), ["state.json"]);
    }

    #[test]
    fn failed_replacement_keeps_the_target_and_names_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state.json");
        fs::create_dir(&path).unwrap();

        let error = replace(&path, b"new", 0o600, SyncMode::File).unwrap_err();

        assert_eq!(error.to_string(), format!("write {}", path.display()));
        assert_eq!(error.source.kind(), ErrorKind::IsADirectory);
        let error = io::Error::from(error);
        assert_eq!(error.kind(), ErrorKind::IsADirectory);
        assert!(error.to_string().starts_with(&format!("write {}: ", path.display())), "{error}");
        assert_eq!(names(directory.path()), ["state.json"]);
    }

    #[test]
    fn concurrent_replacements_never_mix_their_contents() {
        const WRITERS: u8 = 4;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state.json");
        let is_complete = || {
            let contents = fs::read(&path).unwrap();
            contents.len() == 1000 * usize::from(contents[0])
                && contents.iter().all(|byte| *byte == contents[0])
        };
        replace(&path, &[1; 1000], 0o600, SyncMode::None).unwrap();

        std::thread::scope(|scope| {
            for writer in 1..=WRITERS {
                let path = &path;
                scope.spawn(move || {
                    for _ in 0..200 {
                        let contents = vec![writer; 1000 * usize::from(writer)];
                        replace(path, &contents, 0o600, SyncMode::None).unwrap();
                    }
                });
            }
            for _ in 0..200 {
                assert!(is_complete());
            }
        });

        assert!(is_complete());
        assert_eq!(names(directory.path()), ["state.json"]);
    }
}
