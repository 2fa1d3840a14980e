//! Atomic replacement of files, and temporary directories.

use std::fs;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use file_system::atomic::SyncMode;

/// An error of a file system operation.
#[derive(Debug, thiserror::Error)]
#[error("{action} {}", .path.display())]
pub struct Error {
    /// The operation that failed, such as `read`.
    pub action: &'static str,
    pub path: PathBuf,
    pub source: io::Error,
}

pub(crate) fn disk_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error + use<> {
    let path = path.to_owned();
    move |source| Error { action, path, source }
}

/// Replaces a file atomically and durably: after a crash, it has either the old or the new content.
pub(crate) fn write_atomically(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    file_system::atomic::replace(path, bytes, 0o666, SyncMode::FileAndDirectory)
        .map_err(|error| disk_error("write", path)(error.source))
}

pub(crate) fn create_directory(path: &Path) -> Result<(), Error> {
    fs::create_dir_all(path).map_err(disk_error("create directory", path))
}

/// Writes everything in the file system of a directory to disk.
pub(crate) fn sync_file_system(path: &Path) -> Result<(), Error> {
    let directory = fs::File::open(path).map_err(disk_error("open", path))?;
    nix::unistd::syncfs(&directory).map_err(|errno| disk_error("sync", path)(errno.into()))
}

/// Starts to write a file to disk, without waiting. [`sync_file_system`] makes it durable, and reports errors.
pub(crate) fn start_writeback(file: &fs::File) {
    // SAFETY: no memory is passed.
    unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
}

/// Reads a file. Returns `None` if it does not exist.
pub(crate) fn read_if_present(path: &Path) -> Result<Option<Vec<u8>>, Error> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(disk_error("read", path)(error)),
    }
}

pub(crate) fn remove_if_present(path: &Path) -> Result<(), Error> {
    file_system::ignore_not_found(fs::remove_file(path)).map_err(disk_error("remove", path))
}

/// A temporary directory, which is removed on drop unless it was persisted.
#[derive(Debug)]
pub(crate) struct StagingDirectory {
    path: PathBuf,
}

impl StagingDirectory {
    pub(crate) fn create(below: &Path) -> Result<Self, Error> {
        static COUNTER: AtomicU64 = AtomicU64::new(0);
        let number = COUNTER.fetch_add(1, Ordering::Relaxed);
        let path = below.join(format!("{}-{number}", std::process::id()));
        fs::create_dir(&path).map_err(disk_error("create directory", &path))?;
        Ok(Self { path })
    }

    /// Makes an existing directory a temporary one.
    pub(crate) fn from_existing(path: PathBuf) -> Self {
        Self { path }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Moves the directory to its permanent path.
    pub(crate) fn persist(self, target: &Path) -> Result<(), Error> {
        fs::rename(&self.path, target).map_err(disk_error("move into place", target))
    }
}

impl Drop for StagingDirectory {
    fn drop(&mut self) {
        if let Err(error) = file_system::ignore_not_found(fs::remove_dir_all(&self.path)) {
            tracing::warn!(path = %self.path.display(), %error, "failed to remove a temporary directory");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn staging_directory_is_removed_unless_persisted() {
        let directory = tempfile::tempdir().unwrap();
        let dropped = StagingDirectory::create(directory.path()).unwrap();
        fs::write(dropped.path().join("file"), b"x").unwrap();
        let kept = StagingDirectory::create(directory.path()).unwrap();

        kept.persist(&directory.path().join("kept")).unwrap();
        drop(dropped);

        let names: Vec<_> =
            fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(names, ["kept"]);
    }
}
