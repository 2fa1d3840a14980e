//! Host directories and files in backups. A restore prepares its copy beside the path, and renames both.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{Path, PathBuf};

use model::{CopyAction, SINGLE_FILE, VolumeId, inactive_name, replaced_path};

use crate::staging_copy::check_space;
use crate::{Error, disk};

/// An inactive copy that is being filled. It is removed when this is dropped, which blocks.
pub struct PendingHostPath {
    directory: PathBuf,
    inactive: PathBuf,
}

impl PendingHostPath {
    /// Creates an empty directory beside a path. Returns `None` if the inactive copy is complete already.
    pub fn new(path: &str, id: VolumeId, size_bytes: u64) -> Result<Option<Self>, Error> {
        let path = resolve(path);
        check_unmounted(&path)?;
        let inactive = PathBuf::from(inactive_name(&path, id));
        if inactive.exists() {
            return Ok(None);
        }
        let directory = inactive.with_added_extension("partial");
        remove(&directory)?;
        fs::create_dir_all(&directory).map_err(Error::file("create", &directory))?;
        let pending = Self { directory, inactive };
        check_space(&pending.directory, size_bytes, 1).map_err(Error::file("restore", Path::new(&path)))?;
        Ok(Some(pending))
    }

    /// Returns the directory, which the caller fills and syncs.
    pub fn path(&self) -> &Path {
        &self.directory
    }

    /// Turns the directory, or the [`SINGLE_FILE`] in it, into the inactive copy.
    pub fn complete(self, is_file: bool) -> Result<(), Error> {
        let content = if is_file { self.directory.join(SINGLE_FILE) } else { self.directory.clone() };
        rename(&content, &self.inactive)
    }
}

impl Drop for PendingHostPath {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.directory) {
            tracing::warn!(%error, "cannot remove an incomplete restore");
        }
    }
}

/// Applies an action to the inactive copy of a host path. Each can be repeated.
pub(crate) fn change_copy(path: &str, id: VolumeId, action: CopyAction) -> Result<(), Error> {
    let path = resolve(path);
    let (inactive, replaced) =
        (PathBuf::from(inactive_name(&path, id)), PathBuf::from(replaced_path(&path, id)));
    match action {
        CopyAction::Check if inactive.exists() => check_unmounted(&path),
        CopyAction::Check => Err(Error::InactivePathMissing { path: inactive }),
        CopyAction::Activate if inactive.exists() => {
            // Between the renames the path is missing, so that a crash starts no replica on mixed files.
            if Path::new(&path).exists() && !replaced.exists() {
                rename(Path::new(&path), &replaced)?;
            }
            rename(&inactive, Path::new(&path))
        }
        CopyAction::Activate => fs::metadata(&path).map(drop).map_err(Error::file("find", Path::new(&path))),
        CopyAction::Deactivate => {
            if inactive.exists() && replaced.exists() {
                rename(&replaced, Path::new(&path))?;
            }
            remove(&inactive)
        }
    }
}

/// Copies a file with its owner, mode and time into a staging directory. Returns its size.
pub(crate) fn copy_file(source: &Path, directory: &Path) -> io::Result<u64> {
    let (mut original, mut copy) = (File::open(source)?, File::create(directory.join(SINGLE_FILE))?);
    let (size_bytes, metadata) = (io::copy(&mut original, &mut copy)?, original.metadata()?);
    fchown(&copy, Some(metadata.uid()), Some(metadata.gid()))?;
    copy.set_permissions(metadata.permissions())?;
    copy.set_modified(metadata.modified()?)?;
    Ok(size_bytes)
}

/// Follows symbolic links, as a bind mount does.
fn resolve(path: &str) -> String {
    let resolved = fs::canonicalize(path).ok().and_then(|it| it.into_os_string().into_string().ok());
    resolved.unwrap_or_else(|| path.to_owned())
}

fn check_unmounted(path: &str) -> Result<(), Error> {
    disk::find_mount(Path::new(path))
        .map_or(Ok(()), |mount| Err(Error::MountInHostPath { path: path.to_owned(), mount }))
}

fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).map_err(Error::file("rename", from))?;
    to.parent().map_or(Ok(()), disk::sync)
}

fn remove(path: &Path) -> Result<(), Error> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
    .map_err(Error::file("remove", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: VolumeId = VolumeId::from_bits(1);

    fn prepare(path: &str, is_file: bool) {
        let pending = PendingHostPath::new(path, ID, 0).unwrap().unwrap();
        fs::write(pending.path().join(SINGLE_FILE), "saved").unwrap();
        pending.complete(is_file).unwrap();
    }

    fn names(directory: &Path) -> usize {
        fs::read_dir(directory).unwrap().count()
    }

    #[test]
    fn activation_keeps_the_replaced_file_and_can_be_repeated() {
        let directory = tempfile::tempdir().unwrap();
        let path = format!("{}/db", directory.path().display());
        fs::write(&path, "present").unwrap();
        prepare(&path, true);

        for action in [CopyAction::Activate, CopyAction::Activate, CopyAction::Deactivate] {
            change_copy(&path, ID, action).unwrap();
        }

        assert_eq!(fs::read_to_string(&path).unwrap(), "saved");
        assert_eq!(fs::read_to_string(replaced_path(&path, ID)).unwrap(), "present");
        assert_eq!(names(directory.path()), 2);
    }

    #[test]
    fn abort_between_the_renames_returns_the_directory() {
        let directory = tempfile::tempdir().unwrap();
        let path = format!("{}/data", directory.path().display());
        prepare(&path, false);
        fs::create_dir(replaced_path(&path, ID)).unwrap();

        change_copy(&path, ID, CopyAction::Deactivate).unwrap();

        assert_eq!((names(directory.path()), names(Path::new(&path))), (1, 0));
    }
}
