//! Creation of files below a directory, with path resolution confined to that directory.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use archive::Entry;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, OpenHow, ResolveFlag};
use nix::sys::stat::{FchmodatFlags, Mode, SFlag, UtimensatFlags};
use nix::sys::time::TimeSpec;
use nix::unistd::{Gid, Uid};

use super::{Error, OPAQUE_XATTR};

/// Limit for nested directories, so that their removal does not exhaust the file descriptors.
const DEPTH_MAX: usize = 256;

/// The directory into which a layer is unpacked.
pub(super) struct Tree {
    root: Rc<OwnedFd>,
    root_path: PathBuf,
    /// The parent directory of the last entry: archives list the files of a directory together.
    last_parent: Option<(PathBuf, Rc<OwnedFd>)>,
}

/// The location of an entry: an open directory and a name in it.
pub(super) struct EntryLocation {
    parent: Rc<OwnedFd>,
    name: OsString,
    path: PathBuf,
}

impl Tree {
    pub(super) fn open(root_path: &Path) -> Result<Self, Error> {
        let how = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
        let root = nix::fcntl::open(root_path, how, Mode::empty()).map_err(Error::from_errno(root_path))?;
        Ok(Self { root: Rc::new(root), root_path: root_path.to_owned(), last_parent: None })
    }

    /// Returns the location of a sanitized path, creating missing parent directories.
    pub(super) fn locate(&mut self, path: &Path) -> Result<EntryLocation, Error> {
        let Some(name) = path.file_name() else { return Ok(self.locate_root()) };
        let name = name.to_owned();
        let parent = self.ensure_directory(path.parent().unwrap_or(Path::new("")))?;
        Ok(EntryLocation { parent, name, path: self.root_path.join(path) })
    }

    pub(super) fn locate_root(&self) -> EntryLocation {
        EntryLocation { parent: Rc::clone(&self.root), name: ".".into(), path: self.root_path.clone() }
    }

    fn ensure_directory(&mut self, path: &Path) -> Result<Rc<OwnedFd>, Error> {
        if path.as_os_str().is_empty() {
            return Ok(Rc::clone(&self.root));
        }
        if let Some((recent, fd)) = &self.last_parent
            && recent == path
        {
            return Ok(Rc::clone(fd));
        }
        let fd = match self.resolve(path) {
            Err(Errno::ENOENT | Errno::ENOTDIR) => self.create_directories(path)?,
            other => Rc::new(other.map_err(Error::from_errno(&self.root_path.join(path)))?),
        };
        self.check_depth(&fd, path)?;
        self.last_parent = Some((path.to_owned(), Rc::clone(&fd)));
        Ok(fd)
    }

    /// Opens a directory with `openat2(2)` as if the tree were `/`, as it will be for a container.
    fn resolve(&self, path: &Path) -> nix::Result<OwnedFd> {
        let how = OpenHow::new()
            .flags(OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC)
            .resolve(ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS);
        archive::path_resolution::openat2(&self.root, path, how)
    }

    /// Creates the directories of a path that have no entries. What they inherit from lower layers depends on the image.
    fn create_directories(&mut self, path: &Path) -> Result<Rc<OwnedFd>, Error> {
        let (mut current, mut parent) = (PathBuf::new(), Rc::clone(&self.root));
        for name in path {
            current.push(name);
            let location =
                EntryLocation { parent, name: name.to_owned(), path: self.root_path.join(&current) };
            let mut resolved = self.resolve(&current);
            let replaces_whiteout = matches!(resolved, Err(Errno::ENOTDIR)) && location.is_whiteout()?;
            if replaces_whiteout {
                self.remove(&location)?;
            }
            if replaces_whiteout || matches!(resolved, Err(Errno::ENOENT)) {
                location.create_directory().map_err(location.write_error())?;
                location.set_mode(0o755)?;
                resolved = self.resolve(&current);
            }
            if replaces_whiteout {
                location.set_opaque()?;
            }
            parent = Rc::new(resolved.map_err(location.write_error())?);
        }
        Ok(parent)
    }

    /// Checks the depth of the resolved path. Through symbolic links, directories can be nested deeper than the longest
    /// path in an archive.
    fn check_depth(&self, fd: &OwnedFd, path: &Path) -> Result<(), Error> {
        let too_deep = || Error::TooDeep { path: path.to_owned(), depth_max: DEPTH_MAX };
        let resolved_path = std::fs::read_link(proc_path(fd, None)).map_err(|_| too_deep())?;
        let depth = resolved_path.components().count().saturating_sub(self.root_path.components().count());
        if depth > DEPTH_MAX { Err(too_deep()) } else { Ok(()) }
    }

    /// Creates an entry, replacing an existing file or directory.
    pub(super) fn create_replacing<T>(
        &mut self,
        location: &EntryLocation,
        create: impl Fn(&EntryLocation) -> nix::Result<T>,
    ) -> Result<T, Error> {
        match create(location) {
            Err(Errno::EEXIST) => {
                self.remove(location)?;
                create(location).map_err(location.write_error())
            }
            other => other.map_err(location.write_error()),
        }
    }

    pub(super) fn remove(&mut self, location: &EntryLocation) -> Result<(), Error> {
        // The cached directory may be inside the tree that is removed.
        self.last_parent = None;
        let path = proc_path(&location.parent, Some(&location.name));
        let removed = match location.file_type()? {
            None => Ok(()),
            Some(SFlag::S_IFDIR) => std::fs::remove_dir_all(path),
            Some(_) => std::fs::remove_file(path),
        };
        removed.map_err(|source| Error::Write { path: location.path.clone(), source })
    }
}

impl EntryLocation {
    fn write_error(&self) -> impl Fn(Errno) -> Error + use<> {
        Error::from_errno(&self.path)
    }

    /// Returns the file type, without following a symbolic link. Returns `None` if the file does not exist.
    pub(super) fn file_type(&self) -> Result<Option<SFlag>, Error> {
        match nix::sys::stat::fstatat(&self.parent, self.name.as_os_str(), AtFlags::AT_SYMLINK_NOFOLLOW) {
            Ok(stat) => Ok(Some(SFlag::from_bits_truncate(stat.st_mode & SFlag::S_IFMT.bits()))),
            Err(Errno::ENOENT) => Ok(None),
            Err(errno) => Err(self.write_error()(errno)),
        }
    }

    /// Returns `true` if the file is a whiteout of overlayfs.
    pub(super) fn is_whiteout(&self) -> Result<bool, Error> {
        match nix::sys::stat::fstatat(&self.parent, self.name.as_os_str(), AtFlags::AT_SYMLINK_NOFOLLOW) {
            Ok(stat) => Ok(stat.st_mode & SFlag::S_IFMT.bits() == SFlag::S_IFCHR.bits() && stat.st_rdev == 0),
            Err(Errno::ENOENT) => Ok(false),
            Err(errno) => Err(self.write_error()(errno)),
        }
    }

    pub(super) fn create_file(&self) -> nix::Result<File> {
        let how = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let fd =
            nix::fcntl::openat(&self.parent, self.name.as_os_str(), how, Mode::from_bits_truncate(0o600))?;
        Ok(File::from(fd))
    }

    pub(super) fn create_directory(&self) -> nix::Result<()> {
        nix::sys::stat::mkdirat(&self.parent, self.name.as_os_str(), Mode::from_bits_truncate(0o700))
    }

    pub(super) fn create_symlink(&self, target: &[u8]) -> nix::Result<()> {
        nix::unistd::symlinkat(OsStr::from_bytes(target), &self.parent, self.name.as_os_str())
    }

    pub(super) fn create_hard_link(&self, target: &EntryLocation) -> nix::Result<()> {
        let (from, to) = (target.name.as_os_str(), self.name.as_os_str());
        nix::unistd::linkat(&target.parent, from, &self.parent, to, AtFlags::empty())
    }

    pub(super) fn create_special_file(&self, kind: SFlag, (major, minor): (u32, u32)) -> nix::Result<()> {
        let device = nix::sys::stat::makedev(u64::from(major), u64::from(minor));
        nix::sys::stat::mknodat(&self.parent, self.name.as_os_str(), kind, Mode::empty(), device)
    }

    pub(super) fn set_owner(&self, entry: &Entry) -> Result<(), Error> {
        let (owner, group) = (Some(Uid::from_raw(entry.uid)), Some(Gid::from_raw(entry.gid)));
        let flags = AtFlags::AT_SYMLINK_NOFOLLOW;
        nix::unistd::fchownat(&self.parent, self.name.as_os_str(), owner, group, flags)
            .map_err(self.write_error())
    }

    /// Must not be called for a symbolic link, as this would change the mode of its target.
    pub(super) fn set_mode(&self, mode: u32) -> Result<(), Error> {
        let (mode, flags) = (Mode::from_bits_truncate(mode), FchmodatFlags::FollowSymlink);
        nix::sys::stat::fchmodat(&self.parent, self.name.as_os_str(), mode, flags).map_err(self.write_error())
    }

    pub(super) fn set_time(&self, time: (i64, u32)) -> Result<(), Error> {
        let time = TimeSpec::new(time.0, i64::from(time.1));
        let flags = UtimensatFlags::NoFollowSymlink;
        match nix::sys::stat::utimensat(&self.parent, self.name.as_os_str(), &time, &time, flags) {
            // The file system cannot represent every time that a header can. The file then keeps the time of its
            // extraction.
            Err(Errno::EINVAL | Errno::EOVERFLOW) => Ok(()),
            other => other.map_err(self.write_error()),
        }
    }

    pub(super) fn set_xattr(&self, name: &[u8], value: &[u8]) -> io::Result<()> {
        xattr::set(proc_path(&self.parent, Some(&self.name)), OsStr::from_bytes(name), value)
    }

    pub(super) fn set_opaque(&self) -> Result<(), Error> {
        self.set_xattr(OPAQUE_XATTR.as_bytes(), b"y")
            .map_err(|source| Error::Write { path: self.path.clone(), source })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

/// Returns a `/proc/self/fd` path. It ends in the name itself, so that the `l*` system calls do not follow a symbolic
/// link there.
fn proc_path(fd: &OwnedFd, name: Option<&OsStr>) -> PathBuf {
    let mut path = format!("/proc/self/fd/{}", fd.as_raw_fd()).into_bytes();
    if let Some(name) = name {
        path.push(b'/');
        path.extend_from_slice(name.as_bytes());
    }
    PathBuf::from(OsString::from_vec(path))
}
