//! The file system as an interface, so that storage code runs unchanged in a deterministic simulation.
//!
//! * [`FileSystem`] and [`File`] have the few operations that a node needs for its cluster state.
//! * [`RealFileSystem`] passes each of them to the kernel.
//! * `SimulatedFileSystem`, with the feature `simulation`, is in memory and has the faults of a real one.
//! * [`unblock`] calls a file system from asynchronous code.
//! * [`atomic`] replaces small files atomically.
//!
//! It has no symbolic links, owners or times. Containers, images and volumes use `std::fs`.

pub mod atomic;
mod real;
#[cfg(any(test, feature = "simulation"))]
mod simulated;

use std::ffi::OsString;
use std::fmt::Debug;
use std::io::{self, ErrorKind};
use std::path::Path;

pub use real::{RealFileSystem, real};
#[cfg(any(test, feature = "simulation"))]
pub use simulated::{Failure, Operation, SimulatedFileSystem, Trigger, Unsynced};

/// A file system. Methods that are named like functions of `std::fs` behave like them.
pub trait FileSystem: Debug + Send + Sync {
    /// Returns `true` if calls may wait for a disk. Otherwise, callers must not move them to other threads.
    fn is_blocking(&self) -> bool;

    /// Opens a file for writing.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn File>>;

    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

    fn metadata(&self, path: &Path) -> io::Result<Metadata>;

    /// Returns the names in a directory, in any order.
    fn list(&self, dir: &Path) -> io::Result<Vec<OsString>>;

    /// Creates a directory and its missing parents. The umask applies to `mode`.
    fn create_dir_all(&self, dir: &Path, mode: u32) -> io::Result<()>;

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Gives a file another name. If that is on another device, the file is copied.
    fn link_or_copy(&self, from: &Path, to: &Path) -> io::Result<()>;

    fn remove_file(&self, path: &Path) -> io::Result<()>;

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()>;

    /// Makes the creations, renames and removals in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Returns `true` if a path exists. Unlike `Path::exists`, it does not take an I/O error for absence.
    fn exists(&self, path: &Path) -> io::Result<bool> {
        match self.metadata(path) {
            Ok(_) => Ok(true),
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// A file that is open for writing. Methods behave like those of `std::fs::File`.
pub trait File: Send + Sync {
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()>;

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    fn set_len(&self, length: u64) -> io::Result<()>;

    fn sync_data(&self) -> io::Result<()>;

    fn sync_all(&self) -> io::Result<()>;

    fn metadata(&self) -> io::Result<Metadata>;

    /// Takes the exclusive lock of the file, and waits for it if necessary.
    fn lock(&self) -> io::Result<()>;

    /// Takes the exclusive lock of the file, or fails with [`ErrorKind::WouldBlock`].
    fn try_lock(&self) -> io::Result<()>;

    fn unlock(&self) -> io::Result<()>;
}

/// The way in which a file is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist.
    Existing,
    /// The file must exist, and is written at its end.
    Append,
    /// The file is emptied, or created.
    Truncate,
    /// The file is kept, or created with these permissions less the umask.
    Create { mode: u32 },
}

/// The metadata of a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Metadata {
    pub device: u64,
    pub inode: u64,
    pub size_bytes: u64,
    /// The permission bits.
    pub mode: u32,
}

/// Treats the absence of what was to be removed as success.
pub fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Runs code that uses a file system: on tokio's blocking pool if the file system blocks, and otherwise at once. A panic
/// is passed on to the caller.
pub async fn unblock<T: Send + 'static>(
    file_system: &dyn FileSystem,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    if !file_system.is_blocking() {
        return work();
    }
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and is about to drop the caller as well.
        Err(Err(_)) => std::future::pending().await,
    }
}
