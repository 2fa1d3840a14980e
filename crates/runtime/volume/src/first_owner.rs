//! The owner of an empty volume. Docker leaves it to root or to the image, so that the user of a container cannot write there.

use std::path::Path;

use archive::{Entry, Owner, Root};

use crate::volumes::lock;
use crate::{Error, Volumes};

const WRITABLE_BY_OTHERS: u32 = 0o002;
/// The group root keeps the access that root needs in a container without `CAP_DAC_OVERRIDE`.
const OWNER_AND_GROUP: u32 = 0o770;

impl Volumes {
    /// Gives an empty directory of an acquired volume to the `writer` that mounts it, unless another task has got it first.
    /// `image_owner` is the owner of the mount's target in the image.
    ///
    /// A volume with mount options is a directory of the host or of a server, and stays as it is.
    pub fn give_empty_directory(
        &self,
        name: &str,
        path: &Path,
        writer: u32,
        image_owner: Option<u32>,
    ) -> Result<(), Error> {
        let volume = self.get(name)?;
        if writer == 0 || !volume.options.is_empty() {
            return Ok(());
        }
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let to_error = Error::content("prepare", name);
        let root = Root::open_volume(&volume.mount_point).map_err(&to_error)?;
        let path = Path::new("/").join(path);
        // A subpath may be a file. A missing one is reported by the mount.
        let Ok(entry) = root.directory_entry(&path) else { return Ok(()) };
        let is_unclaimed = entry.uid == 0 || Some(entry.uid) == image_owner;
        let is_writable = entry.uid == writer || entry.mode & WRITABLE_BY_OTHERS != 0;
        if !is_unclaimed || is_writable || !root.is_empty(&path).map_err(&to_error)? {
            return Ok(());
        }
        let mode = if entry.gid == 0 { entry.mode | OWNER_AND_GROUP } else { entry.mode };
        root.set_directory_metadata(&path, &Entry { uid: writer, mode, ..entry }, Owner::FromArchive)
            .map_err(to_error)
    }
}

/// Returns `true` if copying an image's directory would only take an empty volume away from the task that has got it.
pub(crate) fn keeps_owner(volume: &Root, image: &Root, writer: Option<u32>) -> Result<bool, archive::Error> {
    let top = Path::new("/");
    let (owner, image_owner) = (volume.directory_entry(top)?.uid, image.directory_entry(top)?.uid);
    Ok(owner != 0 && (image_owner == 0 || writer == Some(owner)) && image.is_empty(top)?)
}
