//! Atomic replacement of a file through a spare one, whose blocks are already allocated.
//!
//! Deleting a reserve file would not do: the process that has filled the disk takes that space at once.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use file_system::atomic::{Error, SyncMode};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};

use crate::is_full;

/// Replaces a file atomically and durably, and keeps a file `.NAME.spare` of at least its size beside it.
///
/// On a full disk, the spare is overwritten and exchanged with the file, which becomes the next spare. That works any
/// number of times while the contents do not grow, except on copy-on-write file systems. Callers must not write the same
/// file concurrently.
pub fn replace_with_spare(path: &Path, contents: &[u8]) -> Result<(), Error> {
    let (spare, size_bytes) = (spare_path(path), contents.len() as u64);
    let failed = |source| Error { path: path.to_owned(), source };
    let is_growing = || fs::metadata(path).map_or(true, |current| current.len() < size_bytes);
    extend(&spare, size_bytes).map_err(failed)?;
    match file_system::atomic::replace(path, contents, 0o666, SyncMode::FileAndDirectory) {
        Err(error) if is_full(&error.source) && !is_growing() => {
            exchange(&spare, path, contents).map_err(failed)
        }
        result => result,
    }
}

/// Creates the spare of an existing file, which an earlier release may have written.
pub fn reserve_spare(path: &Path) -> io::Result<()> {
    extend(&spare_path(path), fs::metadata(path)?.len())
}

fn spare_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(".spare");
    path.with_file_name(name)
}

/// Writes zeros, since not every file system has `fallocate(2)`.
fn extend(spare: &Path, size_bytes: u64) -> io::Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).open(spare)?;
    let missing_bytes = size_bytes.saturating_sub(file.metadata()?.len());
    io::copy(&mut io::repeat(0).take(missing_bytes), &mut file).map(drop)
}

fn exchange(spare: &Path, path: &Path, contents: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).open(spare)?;
    file.write_all(contents)?;
    file.set_len(contents.len() as u64)?;
    file.sync_all()?;
    renameat2(AT_FDCWD, spare, AT_FDCWD, path, RenameFlags::RENAME_EXCHANGE)?;
    File::open(path.with_file_name("."))?.sync_all()
}
