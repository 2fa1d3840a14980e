//! Access to the files of an overlayfs layer, without following symbolic links that a container may have created.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use archive::path_resolution::openat2;
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag};
use nix::libc;

/// The attribute of opaque directories, which hide the directories of lower layers.
const OPAQUE: &std::ffi::CStr = c"trusted.overlay.opaque";

/// The root directory of a layer.
pub(crate) struct Layer(File);

impl Layer {
    pub(crate) fn open(path: &Path) -> io::Result<Layer> {
        File::open(path).map(Layer)
    }

    /// Opens a directory of the layer; returns `None` if it does not exist.
    pub(crate) fn dir(&self, path: &Path) -> io::Result<Option<File>> {
        let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
        open(&self.0, path, OFlag::O_RDONLY | OFlag::O_DIRECTORY)
    }

    /// Returns the metadata of a file; `None` if it does not exist.
    pub(crate) fn stat(&self, path: &Path) -> io::Result<Option<Metadata>> {
        open(&self.0, path, OFlag::O_PATH)?.map(|file| file.metadata()).transpose()
    }

    /// Returns `true` if the directory is opaque: it hides those of lower layers.
    pub(crate) fn is_opaque(&self, path: &Path) -> bool {
        let Ok(Some(dir)) = self.dir(path) else { return false };
        let mut value = [0u8; 1];
        // SAFETY: the name is a C string, the length is that of the buffer, and both outlive the call.
        let length = unsafe {
            libc::fgetxattr(dir.as_raw_fd(), OPAQUE.as_ptr(), value.as_mut_ptr().cast(), value.len())
        };
        length == 1 && value == *b"y"
    }
}

/// Returns the metadata of a directory entry; `None` if it does not exist any more.
pub(crate) fn entry(dir: &File, name: &OsStr) -> io::Result<Option<Metadata>> {
    open(dir, Path::new(name), OFlag::O_PATH)?.map(|file| file.metadata()).transpose()
}

/// Returns the names of all directory entries.
pub(crate) fn names(dir: &File) -> io::Result<BTreeSet<OsString>> {
    let entries = fs::read_dir(format!("/proc/self/fd/{}", dir.as_raw_fd()))?;
    entries.map(|entry| entry.map(|entry| entry.file_name())).collect()
}

fn open(dir: &File, path: &Path, flags: OFlag) -> io::Result<Option<File>> {
    let open_how = OpenHow::new()
        .flags(flags | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC)
        .resolve(ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS);
    match openat2(dir, path, open_how) {
        Ok(fd) => Ok(Some(File::from(fd))),
        Err(Errno::ENOENT | Errno::ENOTDIR | Errno::ELOOP) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}
