//! Slot volumes: named volumes with a directory for each anonymous volume of a slot.

use std::fs;
use std::path::Path;

use archive::Root;

use crate::volumes::lock;
use crate::{Error, Owner, Volumes, disk};

/// Returns the directory of a slot volume for a path in the container. It is one level deep, since targets may be nested.
pub fn slot_directory(target: &str) -> String {
    target.trim_start_matches('/').replace('%', "%25").replace('/', "%2F")
}

impl Volumes {
    /// Atomically creates the directory of a slot volume for a target, unless it exists.
    ///
    /// It takes over the [previous anonymous volume](Self::predecessors). A running container
    /// keeps its mount of the renamed directory. Without such a volume, it gets the files of `image`.
    pub fn prepare_slot_directory(
        &self,
        name: &str,
        owner: &Owner,
        image: Option<&Root>,
        is_running: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let parent = self.disk.mount_point(name);
        let dir = parent.join(slot_directory(&owner.target));
        if dir.try_exists().map_err(Error::file("read", &dir))? {
            return Ok(());
        }
        if let Some((previous, _)) = self.predecessors(owner, is_running).into_iter().next() {
            // Excludes the removal of the previous volume.
            let mut state = self.lock();
            state.confirm(name);
            fs::rename(self.disk.mount_point(&previous), &dir).map_err(Error::file("create", &dir))?;
            self.disk.recreate_content(&previous)?;
        } else {
            let staging = self.disk.staging_dir()?;
            if let Some(image) = image {
                copy_directory(image, Path::new(&owner.target), &staging.data())
                    .map_err(Error::content("fill", name))?;
            }
            fs::rename(staging.data(), &dir).map_err(Error::file("create", &dir))?;
        }
        disk::sync(&parent)
    }
}

/// Copies a directory of an image, if the image has it.
fn copy_directory(image: &Root, path: &Path, to: &Path) -> Result<(), archive::Error> {
    match image.open_subdirectory(path) {
        Err(archive::Error::NotFound { .. } | archive::Error::NotADirectory { .. }) => return Ok(()),
        found => found?,
    };
    image.copy(path, &Root::open(to)?)?;
    Ok(())
}
