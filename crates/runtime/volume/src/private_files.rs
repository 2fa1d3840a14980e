//! The private files of a project volume. Only their owner can read them, as long as a single user has mounted the volume.

use std::collections::BTreeSet;
use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use archive::Root;
use serde::{Deserialize, Serialize};

use crate::project::parent_owner;
use crate::volumes::lock;
use crate::{Error, Volumes};

/// The record of a project volume from its creation until a second user mounts it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SoleUser {
    /// Absent before the first mount.
    uid: Option<u32>,
    /// The files that were restricted to this user.
    paths: BTreeSet<String>,
}

impl Volumes {
    /// Prepares an acquired project volume for a container, whose `user` is `None` if its programs may run as any user.
    ///
    /// The `private` files are restricted to the only user of the volume. Any other user makes them public for good.
    pub fn restrict_private_files(
        &self,
        name: &str,
        private: Vec<String>,
        user: Option<u32>,
    ) -> Result<(), Error> {
        let mount_point = self.get(name)?.mount_point;
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let Some(recorded) = self.disk.read_sole_user(name) else { return Ok(()) };
        let to_error = Error::content("prepare", name);
        let root = Root::open_volume(&mount_point).map_err(&to_error)?;
        let Some(uid) = user.filter(|uid| recorded.uid.is_none_or(|sole| sole == *uid)) else {
            recorded.paths.iter().try_for_each(|path| publish(&root, Path::new(path))).map_err(&to_error)?;
            return self.disk.remove_sole_user(name);
        };
        let next =
            SoleUser { uid: Some(uid), paths: recorded.paths.iter().cloned().chain(private).collect() };
        if next != recorded {
            self.disk.write_sole_user(name, &next)?;
        }
        let restrict = |path: &String| set_access(&root, Path::new(path), uid, |mode| mode & 0o700);
        next.paths.iter().try_for_each(restrict).map_err(&to_error)
    }
}

/// Gives a file the owner and the mode that a delivery gives to other files.
fn publish(root: &Root, path: &Path) -> Result<(), archive::Error> {
    set_access(root, path, parent_owner(root, path), |mode| {
        mode | if mode & 0o100 == 0 { 0o044 } else { 0o055 }
    })
}

fn set_access(root: &Root, path: &Path, uid: u32, mode: fn(u32) -> u32) -> Result<(), archive::Error> {
    // The application may have removed the file, or replaced it with something else.
    let Ok(file) = root.open_file(path) else { return Ok(()) };
    fchown(&file, Some(uid), None)
        .and_then(|()| file.set_permissions(Permissions::from_mode(mode(file.metadata()?.mode() & 0o777))))
        .map_err(|source| archive::Error::File {
            action: "change the mode of",
            path: path.to_owned(),
            source,
        })
}
