//! The owners of the private files of a project volume.

use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

use archive::Root;

use crate::project::change_owner;
use crate::volumes::lock;
use crate::{Error, Volumes};

const GROUP_AND_OTHERS: u32 = 0o077;

impl Volumes {
    /// Gives a user those private files and directories of an acquired volume that still have their delivered owner. Each of `files` is a
    /// path with that owner.
    pub fn assign_private_files(&self, name: &str, files: &[(String, u32)], uid: u32) -> Result<(), Error> {
        let mount_point = self.get(name)?.mount_point;
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let root = Root::open_volume(&mount_point).map_err(Error::content("prepare", name))?;
        for (path, delivered_uid) in files {
            let absolute = Path::new("/").join(path);
            if let Ok(directory) = root.directory_entry(&absolute) {
                if directory.uid == *delivered_uid
                    && directory.uid != uid
                    && directory.mode & GROUP_AND_OTHERS == 0
                {
                    change_owner(&root, &absolute, Some(directory), *delivered_uid, uid)
                        .map_err(Error::content("prepare", name))?;
                }
                continue;
            }
            // The application may have removed the file, or replaced it with something else.
            let Ok(file) = root.open_file(Path::new(path)) else { continue };
            if file.metadata().is_ok_and(|it| it.uid() == *delivered_uid && it.mode() & GROUP_AND_OTHERS == 0)
            {
                fchown(&file, Some(uid), None)
                    .map_err(Error::file("change the owner of", &mount_point.join(path)))?;
            }
        }
        Ok(())
    }
}
