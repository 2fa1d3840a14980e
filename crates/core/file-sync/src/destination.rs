//! The directory that a receiver writes to. No symbolic link in it is followed.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use archive::platform;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat};
use nix::sys::stat::{
    FchmodatFlags, Mode, SFlag, UtimensatFlags, fchmod, fchmodat, fstat, futimens, mkdirat, utimensat,
};
use nix::sys::time::TimeSpec;
use nix::unistd::{UnlinkatFlags, linkat, symlinkat, unlinkat};
use xattr::FileExt as _;

use crate::Error;
use crate::entry::{Entry, Kind, NANOSECONDS_PER_SECOND};
use crate::index::Record;
use crate::source::open_beneath;

pub(crate) struct Destination {
    root: File,
}

impl Destination {
    /// Opens a directory, and creates it if it is missing.
    pub(crate) fn open(path: &Path) -> Result<Self, Error> {
        let root = std::fs::create_dir_all(path).and_then(|()| File::open(path));
        Ok(Self { root: root.map_err(Error::file("create", path))? })
    }

    /// Returns the open directory of a path, and its last name.
    fn locate<'p>(&self, path: &'p Path) -> nix::Result<(OwnedFd, &'p OsStr)> {
        let (parent, name) = path.parent().zip(path.file_name()).ok_or(Errno::EINVAL)?;
        Ok((open_beneath(&self.root, parent, platform::DIRECTORY)?, name))
    }

    pub(crate) fn remove(&self, record: &Record<'_>) -> Result<(), Error> {
        let flag = if record.is_directory { UnlinkatFlags::RemoveDir } else { UnlinkatFlags::NoRemoveDir };
        let removed = self.locate(record.path).and_then(|(parent, name)| unlinkat(parent, name, flag));
        removed.map_err(Error::file("remove", record.path))
    }

    /// Creates something in place of what has its name, unless that is a directory with entries.
    fn replace<T>(
        &self,
        path: &Path,
        create: impl Fn(&OwnedFd, &OsStr) -> nix::Result<T>,
    ) -> Result<T, Error> {
        let created = self.locate(path).and_then(|(parent, name)| match create(&parent, name) {
            Err(Errno::EEXIST) => {
                match unlinkat(&parent, name, UnlinkatFlags::NoRemoveDir) {
                    // macOS reports a directory with `EPERM`.
                    Err(Errno::EISDIR | Errno::EPERM) => unlinkat(&parent, name, UnlinkatFlags::RemoveDir)?,
                    result => result?,
                }
                create(&parent, name)
            }
            result => result,
        });
        created.map_err(|errno| match errno {
            Errno::ENOTEMPTY => Error::Overwrite { path: path.to_owned() },
            errno => Error::file("create", path)(errno),
        })
    }

    /// Creates an empty file, which [`set_metadata`] completes.
    pub(crate) fn create_file(&self, path: &Path) -> Result<File, Error> {
        let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
        self.replace(path, |parent, name| openat(parent, name, flags, Mode::S_IRUSR | Mode::S_IWUSR))
            .map(File::from)
    }

    /// Creates an entry that has no content. A directory stays writable until [`Destination::finish_directory`].
    pub(crate) fn create(&self, entry: &Entry) -> Result<(), Error> {
        let set_time = |parent: &OwnedFd, name: &OsStr| {
            utimensat(parent, name, &time(entry), &time(entry), UtimensatFlags::NoFollowSymlink)
        };
        let node = |kind, device| {
            self.replace(&entry.path, |parent, name| {
                platform::make_node(parent, name, kind, Mode::empty(), device)?;
                fchmodat(parent, name, platform::to_mode(entry.permissions), FchmodatFlags::NoFollowSymlink)?;
                set_time(parent, name)
            })
        };
        match &entry.kind {
            Kind::Directory => self.replace(&entry.path, create_directory),
            Kind::File { size_bytes: _ } => set_metadata(&self.create_file(&entry.path)?, entry),
            Kind::Symlink(target) => self.replace(&entry.path, |parent, name| {
                symlinkat(target.as_os_str(), parent, name)?;
                set_time(parent, name)
            }),
            Kind::HardLink(first) => self.replace(&entry.path, |parent, name| {
                let (first_parent, first_name) = self.locate(first)?;
                linkat(first_parent, first_name, parent, name, AtFlags::empty())
            }),
            Kind::Fifo => node(SFlag::S_IFIFO, 0),
            Kind::CharDevice(device) => node(SFlag::S_IFCHR, *device),
            Kind::BlockDevice(device) => node(SFlag::S_IFBLK, *device),
        }
    }

    pub(crate) fn finish_directory(&self, entry: &Entry) -> Result<(), Error> {
        open_beneath(&self.root, &entry.path, OFlag::O_RDONLY | OFlag::O_DIRECTORY)
            .and_then(|directory| set_mode_and_time(&directory.into(), entry))
            .map_err(Error::file("set the mode and time of", &entry.path))
    }
}

/// Creates a directory, or makes an existing one writable.
fn create_directory(parent: &OwnedFd, name: &OsStr) -> nix::Result<()> {
    let Ok(existing) = open_beneath(parent, Path::new(name), platform::DIRECTORY) else {
        return mkdirat(parent, name, Mode::S_IRWXU);
    };
    let mode = Mode::from_bits_truncate(fstat(existing)?.st_mode);
    if mode.contains(Mode::S_IRWXU) {
        return Ok(());
    }
    fchmodat(parent, name, mode | Mode::S_IRWXU, FchmodatFlags::NoFollowSymlink)
}

/// Sets the attributes, mode and time of a file whose content is complete.
pub(crate) fn set_metadata(file: &File, entry: &Entry) -> Result<(), Error> {
    // Others are valid on one host only, or are instructions to overlayfs.
    let is_portable = |name: &str| {
        name == "security.capability" || (name.starts_with("user.") && !name.starts_with("user.overlay."))
    };
    for (name, value) in entry.xattrs.iter().filter(|(name, _)| is_portable(name)) {
        match file.set_xattr(name, value) {
            Err(error)
                if matches!(error.kind(), io::ErrorKind::Unsupported | io::ErrorKind::PermissionDenied) => {}
            result => result.map_err(Error::file("set the attributes of", &entry.path))?,
        }
    }
    set_mode_and_time(file, entry).map_err(Error::file("set the mode and time of", &entry.path))
}

fn set_mode_and_time(file: &File, entry: &Entry) -> nix::Result<()> {
    fchmod(file, platform::to_mode(entry.permissions))?;
    futimens(file, &time(entry), &time(entry))
}

fn time(entry: &Entry) -> TimeSpec {
    let time = entry.modified_ns;
    TimeSpec::new(time.div_euclid(NANOSECONDS_PER_SECOND), time.rem_euclid(NANOSECONDS_PER_SECOND))
}
