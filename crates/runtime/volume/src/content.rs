//! The contents of volumes: population from an image, disk usage, and export as tar.

use std::io::Write;
use std::path::Path;

use archive::{MountPolicy, PackOptions, Root, TopEntry};

use crate::usage::Access;
use crate::volumes::lock;
use crate::{Error, Volumes, first_owner, name};

impl Volumes {
    /// Populates an empty volume with a copy of a directory, including the directory's owner, mode and times. Returns
    /// `true` if it was copied.
    ///
    /// Nothing is copied if the volume is not empty or the directory does not exist. A copy that was interrupted is
    /// repeated. The volume must be acquired. `writer` is the user of a task, which may [own](Self::give_empty_directory) it already.
    pub fn populate(&self, name: &str, from: &Root, path: &Path, writer: Option<u32>) -> Result<bool, Error> {
        let volume = self.get(name)?;
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let to_error = Error::content("fill", name);
        let to = Root::open(&volume.mount_point).map_err(&to_error)?;
        let disk = &self.disk;
        if !disk.is_populating(name) && !to.is_empty(Path::new("")).map_err(&to_error)? {
            return Ok(false);
        }
        let source = match from.open_subdirectory(path) {
            Err(archive::Error::NotFound { .. } | archive::Error::NotADirectory { .. }) => return Ok(false),
            found => found.map_err(&to_error)?,
        };
        if !disk.is_populating(name) && first_owner::keeps_owner(&to, &source, writer).map_err(&to_error)? {
            return Ok(false);
        }
        disk.begin_populating(name)?;
        from.copy(path, &to).map_err(to_error)?;
        disk.end_populating(name)?;
        Ok(true)
    }

    /// Returns the total size of a volume's files in bytes.
    pub fn usage_bytes(&self, name: &str) -> Result<u64, Error> {
        let to_error = Error::content("measure", name);
        let root = Root::open(&self.mount_point(name)?).map_err(&to_error)?;
        root.size_bytes(Path::new("/")).map_err(to_error)
    }

    /// Returns the space that a volume's files occupy.
    pub fn allocated_bytes(&self, name: &str) -> Result<u64, Error> {
        let to_error = Error::content("measure", name);
        let root = Root::open(&self.mount_point(name)?).map_err(&to_error)?;
        root.allocated_bytes(Path::new("/")).map_err(to_error)
    }

    /// Returns the space that a transfer may fill, if the file system tells.
    pub fn free_bytes(&self) -> Option<u64> {
        let (bytes, _inodes) = disk_space::headroom(self.disk.root()).ok()?;
        (bytes.total > 0).then_some(bytes.free)
    }

    /// Fails if a volume does not exist, or its files have vanished.
    pub fn check_exportable(&self, name: &str) -> Result<(), Error> {
        let mut state = self.lock();
        state.examine(name);
        state.get(name)?.check_exportable()
    }

    /// Writes the contents of a volume as a tar stream. After a failure, the stream lacks its end marker.
    pub fn export(&self, name: &str, writer: impl Write) -> Result<(), Error> {
        let user = name::random_name();
        let path = self.add_user(self.lock(), name, &user, Access::Export)?;
        let options = PackOptions { top: TopEntry::Dot, mounts: MountPolicy::Cross };
        let packed = Root::open_volume(&path).and_then(|root| root.pack(Path::new("/"), options, writer));
        let released = self.release(name, &user);
        packed.map_err(Error::content("export", name)).and(released)
    }
}
