//! The host paths that tasks have used on separate file systems, in the file `.mounted-paths`. After a reboot, such a path is
//! an empty directory of the root file system until its disk or share is mounted.
//!
//! The record belongs to the node, so that it outlasts tasks, services and stacks.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use file_system::atomic::SyncMode;

use crate::host_directory::{has_files, is_in_memory, is_on_separate_file_system};
use crate::{Error, Volumes};

const FILE: &str = ".mounted-paths";
/// Beyond this number, the oldest paths are forgotten.
const COUNT_MAX: usize = 4096;

/// The recorded paths, the oldest first.
#[derive(Debug)]
pub(crate) struct MountedPaths(Mutex<Vec<PathBuf>>);

impl MountedPaths {
    pub(crate) fn read(root: &Path) -> Self {
        let bytes = fs::read(root.join(FILE)).unwrap_or_default();
        Self(Mutex::new(serde_json::from_slice(&bytes).unwrap_or_default()))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<PathBuf>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Volumes {
    /// Records a path on a separate file system, and forgets one that is now on the root file system if it has files
    /// there, or if a user has accepted it as it is.
    pub fn record_file_system(&self, path: &Path, is_accepted: bool) -> Result<(), Error> {
        let is_separate = is_on_separate_file_system(path) && !is_in_memory(path);
        if is_separate == self.was_mounted(path) || !is_separate && !is_accepted && !has_files(path) {
            return Ok(());
        }
        let mut paths = self.mounted_paths.lock();
        paths.retain(|other| other != path);
        if is_separate {
            paths.push(path.to_owned());
        }
        if paths.len() > COUNT_MAX {
            paths.remove(0);
        }
        let (file, json) = (self.disk.root().join(FILE), serde_json::to_vec(&*paths).unwrap_or_default());
        file_system::atomic::replace(&file, &json, 0o666, SyncMode::FileAndDirectory)
            .map_err(|error| Error::file("write", &file)(error.source))
    }

    /// Returns `true` if a path was on a separate file system, and is now missing or empty on the root file system.
    pub fn awaits_file_system(&self, path: &Path) -> bool {
        self.was_mounted(path) && !is_on_separate_file_system(path) && !has_files(path)
    }

    fn was_mounted(&self, path: &Path) -> bool {
        self.mounted_paths.lock().iter().any(|other| other == path)
    }
}
