//! Extraction of entries into a directory of a root, replacing existing files.

use std::cell::Cell;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat};
use nix::sys::stat::{FileStat, Mode, SFlag, UtimensatFlags, fchmod, fstatat, futimens, mkdirat, utimensat};
use nix::sys::time::TimeSpec;
use nix::unistd::{Gid, Uid, UnlinkatFlags, fchown, linkat, symlinkat, unlinkat};

use crate::entry::{Entry, EntryKind, is_directory, is_same_file};
use crate::unpack::{Owner, Replace};
use crate::walk::{DEPTH_MAX, list_names};
use crate::{Error, Root, platform, xattrs};

const COPY_BYTES: usize = 128 << 10;
/// Runs of zeros of this length become holes of a sparse file. This is the block size of common file systems.
const HOLE_BYTES: usize = 4096;

/// Extracts entries into a directory of a root.
pub(crate) struct Extractor<'r> {
    root: &'r Root,
    base: PathBuf,
    owner: Owner,
    replace: Replace,
    /// The parent directory of the last entry: archives list the files of a directory together.
    last_parent: Option<(PathBuf, Rc<OwnedFd>)>,
    /// Modification times of directories, which are set at the end because adding files changes them.
    directory_times: Vec<(PathBuf, (i64, u32))>,
    /// Set once a directory of the archive passes an ACL on to new files, which must have only their own.
    has_default_acl: Cell<bool>,
    buffer: Vec<u8>,
}

/// The location of an entry: an open directory and a name in it.
struct EntryLocation {
    parent: Rc<OwnedFd>,
    name: OsString,
    /// Path relative to the root, for error messages.
    display_path: PathBuf,
}

impl<'r> Extractor<'r> {
    pub(crate) fn new(root: &'r Root, base: &Path, owner: Owner, replace: Replace) -> Result<Self, Error> {
        root.open_directory(base)?;
        let base = base.to_owned();
        Ok(Self {
            root,
            base,
            owner,
            replace,
            last_parent: None,
            directory_times: Vec::new(),
            has_default_acl: Cell::new(false),
            buffer: vec![0; COPY_BYTES],
        })
    }

    /// Creates the file of an entry, whose content is read from `content`. `path` must be sanitized.
    pub(crate) fn extract(
        &mut self,
        entry: &Entry,
        path: &Path,
        content: &mut dyn Read,
    ) -> Result<(), Error> {
        let Some(name) = path.file_name() else {
            return Err(Error::invalid_entry(&entry.path, "it has no name"));
        };
        let parent = self.ensure_directory(path.parent().unwrap_or(Path::new("")))?;
        let location = EntryLocation { parent, name: name.to_owned(), display_path: self.base.join(path) };
        let present = location.stat()?;
        if entry.kind == EntryKind::HardLink {
            return self.create_hard_link(entry, &location, present.as_ref());
        }
        self.remove_existing(entry, &location, present.as_ref())?;
        match entry.kind {
            EntryKind::File => self.create_file(entry, &location, content),
            EntryKind::Directory => self.create_directory(entry, &location, path),
            EntryKind::Symlink => self.create_symlink(entry, &location),
            EntryKind::CharDevice => self.create_special_file(entry, &location, SFlag::S_IFCHR),
            EntryKind::BlockDevice => self.create_special_file(entry, &location, SFlag::S_IFBLK),
            EntryKind::Fifo => self.create_special_file(entry, &location, SFlag::S_IFIFO),
            EntryKind::HardLink => Ok(()),
        }
    }

    /// Sets owner, mode, attributes and times of the directory that is extracted into.
    pub(crate) fn set_top_metadata(&mut self, entry: &Entry) -> Result<(), Error> {
        let base = self.base.clone();
        let directory = self.root.resolve(&base, OFlag::O_RDONLY | OFlag::O_DIRECTORY);
        let directory = directory.map_err(Error::from_errno("open", &base))?;
        self.set_metadata(entry, &File::from(directory), &base)?;
        self.directory_times.push((PathBuf::new(), entry.mtime));
        Ok(())
    }

    /// Sets the modification times of the directories that still exist.
    pub(crate) fn finish(mut self) -> Result<(), Error> {
        for (path, mtime) in std::mem::take(&mut self.directory_times).into_iter().rev() {
            let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW;
            let full = self.base.join(&path);
            if let Ok(directory) = self.root.resolve(&full, flags) {
                set_times(&directory, mtime).map_err(Error::from_errno("set the times of", &full))?;
            }
        }
        Ok(())
    }

    /// Opens a directory below the base, creating it and its parents if they do not exist.
    pub(crate) fn ensure_directory(&mut self, path: &Path) -> Result<Rc<OwnedFd>, Error> {
        if let Some((recent, directory)) = &self.last_parent
            && recent == path
        {
            return Ok(Rc::clone(directory));
        }
        if path.components().count() > DEPTH_MAX {
            return Err(Error::TooDeep { path: path.to_owned(), depth_max: DEPTH_MAX });
        }
        let directory = match self.root.open_directory(&self.base.join(path)) {
            Err(Error::NotFound { .. }) => self.create_directories(path)?,
            result => result?,
        };
        let directory = Rc::new(directory);
        self.last_parent = Some((path.to_owned(), Rc::clone(&directory)));
        Ok(directory)
    }

    fn create_directories(&self, path: &Path) -> Result<OwnedFd, Error> {
        let mut current = self.base.clone();
        let mut directory = self.root.open_directory(&current)?;
        for name in path.components() {
            current.push(name);
            directory = match self.root.open_directory(&current) {
                Err(Error::NotFound { .. }) => {
                    let created = match mkdir_and_open(&directory, name.as_os_str()) {
                        Err(Errno::EEXIST) => {
                            let path_bytes = current.as_os_str().as_bytes();
                            return Err(Error::invalid_entry(
                                path_bytes,
                                "its path leads through a dangling symbolic link",
                            ));
                        }
                        result => result.map_err(Error::from_errno("make", &current))?,
                    };
                    fchmod(&created, Mode::from_bits_truncate(0o755))
                        .map_err(Error::from_errno("set the mode of", &current))?;
                    if let Owner::Fixed { uid, gid } = self.owner {
                        fchown(&created, Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)))
                            .map_err(Error::from_errno("set the owner of", &current))?;
                    }
                    created.into()
                }
                result => result?,
            };
        }
        Ok(directory)
    }

    /// Removes an existing file or directory that the entry replaces, if [`Replace`] allows it.
    fn remove_existing(
        &mut self,
        entry: &Entry,
        location: &EntryLocation,
        present: Option<&FileStat>,
    ) -> Result<(), Error> {
        let Some(present) = present else { return Ok(()) };
        let was_directory = is_directory(present);
        let becomes_directory = entry.kind == EntryKind::Directory;
        if was_directory && becomes_directory {
            return Ok(());
        }
        if was_directory != becomes_directory && self.replace == Replace::SameKind {
            let entry = String::from_utf8_lossy(&entry.path).into_owned();
            return Err(Error::Overwrite {
                path: location.display_path.clone(),
                entry,
                is_directory: was_directory,
            });
        }
        // The cached directory may be inside the tree that is removed.
        self.last_parent = None;
        remove_all(&location.parent, &location.name, 0)
            .map_err(Error::from_errno("replace", &location.display_path))
    }

    fn create_file(
        &mut self,
        entry: &Entry,
        location: &EntryLocation,
        content: &mut dyn Read,
    ) -> Result<(), Error> {
        let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let opened =
            openat(&*location.parent, location.name.as_os_str(), flags, Mode::from_bits_truncate(0o600));
        let mut file = File::from(opened.map_err(Error::from_errno("make", &location.display_path))?);
        let result = self.write_content(entry, &mut file, location, content);
        if let Err(error) = result {
            // Do not leave a partial file behind.
            let _ = unlinkat(&*location.parent, location.name.as_os_str(), UnlinkatFlags::NoRemoveDir);
            return Err(error);
        }
        self.set_metadata(entry, &file, &location.display_path)?;
        set_times(&file, entry.mtime).map_err(Error::from_errno("set the times of", &location.display_path))
    }

    /// Writes a file's content, with holes for runs of zeros.
    fn write_content(
        &mut self,
        entry: &Entry,
        file: &mut File,
        location: &EntryLocation,
        content: &mut dyn Read,
    ) -> Result<(), Error> {
        let failed = Error::from_io("write", &location.display_path);
        let (mut position, mut hole) = (0, 0);
        while position < entry.size {
            let length = self.buffer.len().min(usize::try_from(entry.size - position).unwrap_or(usize::MAX));
            let count = match content.read(&mut self.buffer[..length]) {
                Ok(0) => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                result => result.map_err(Error::Read)?,
            };
            position += count as u64;
            write_sparse(file, &self.buffer[..count], &mut hole).map_err(&failed)?;
        }
        // A file that shrank while it was copied is padded with zeros, as in an archive.
        if hole > 0 || position < entry.size {
            file.set_len(entry.size).map_err(&failed)?;
        }
        Ok(())
    }

    fn create_directory(
        &mut self,
        entry: &Entry,
        location: &EntryLocation,
        path: &Path,
    ) -> Result<(), Error> {
        let directory = match mkdir_and_open(&location.parent, &location.name) {
            Err(Errno::EEXIST) => open_directory(&location.parent, &location.name),
            result => result,
        };
        let directory = directory.map_err(Error::from_errno("make", &location.display_path))?;
        self.set_metadata(entry, &directory, &location.display_path)?;
        self.directory_times.push((path.to_owned(), entry.mtime));
        Ok(())
    }

    fn create_symlink(&self, entry: &Entry, location: &EntryLocation) -> Result<(), Error> {
        let failed = Error::from_errno("make the link", &location.display_path);
        symlinkat(OsStr::from_bytes(&entry.link), &*location.parent, location.name.as_os_str())
            .map_err(&failed)?;
        self.set_owner_and_times(entry, location, SFlag::S_IFLNK)
    }

    /// Creates a device or named pipe with its mode. Setting the mode later would require opening the file.
    fn create_special_file(&self, entry: &Entry, location: &EntryLocation, kind: SFlag) -> Result<(), Error> {
        let (parent, name): (&OwnedFd, _) = (&location.parent, location.name.as_os_str());
        let device = platform::makedev(u64::from(entry.device.0), u64::from(entry.device.1));
        let mode = platform::to_mode(entry.mode);
        platform::make_node(parent, name, kind, mode, device)
            .map_err(Error::from_errno("make", &location.display_path))?;
        self.set_owner_and_times(entry, location, kind)
    }

    /// Sets owner and times of a file that must not be opened, such as a device.
    fn set_owner_and_times(&self, entry: &Entry, location: &EntryLocation, kind: SFlag) -> Result<(), Error> {
        platform::set_owner(&location.parent, &location.name, kind, self.target_owner(entry))
            .map_err(Error::from_errno("set the owner of", &location.display_path))?;
        let time = to_timespec(entry.mtime);
        let flags = UtimensatFlags::NoFollowSymlink;
        ignore_unsupported_time(utimensat(&*location.parent, location.name.as_os_str(), &time, &time, flags))
            .map_err(Error::from_errno("set the times of", &location.display_path))
    }

    /// Sets owner, mode and extended attributes, but not the times. The owner comes first: `chown(2)` clears set-uid
    /// bits and file capabilities.
    pub(crate) fn set_metadata(&self, entry: &Entry, file: &File, display_path: &Path) -> Result<(), Error> {
        let (uid, gid) = self.target_owner(entry);
        fchown(file, Some(uid), Some(gid)).map_err(Error::from_errno("set the owner of", display_path))?;
        if self.has_default_acl.get() {
            xattrs::remove_acls(file).map_err(Error::from_io("remove the inherited ACL of", display_path))?;
        }
        self.has_default_acl.update(|has_acl| has_acl || xattrs::has_default_acl(&entry.xattrs));
        let mode = platform::to_mode(entry.mode);
        fchmod(file, mode).map_err(Error::from_errno("set the mode of", display_path))?;
        xattrs::write(file, &entry.xattrs, self.root.overlay)
            .map_err(Error::from_io("set the attributes of", display_path))
    }

    fn target_owner(&self, entry: &Entry) -> (Uid, Gid) {
        match self.owner {
            Owner::FromArchive => (Uid::from_raw(entry.uid), Gid::from_raw(entry.gid)),
            Owner::Fixed { uid, gid } => (Uid::from_raw(uid), Gid::from_raw(gid)),
        }
    }

    fn create_hard_link(
        &mut self,
        entry: &Entry,
        location: &EntryLocation,
        present: Option<&FileStat>,
    ) -> Result<(), Error> {
        let refused = |reason| Error::invalid_entry(&entry.path, reason);
        let path = sanitize_path(&entry.link)
            .map_err(|_| refused("it is a hard link that leads out of the archive"))?;
        let Some(name) = path.file_name() else { return Err(refused("it is a hard link to a directory")) };
        let target = self.base.join(path.parent().unwrap_or(Path::new("")));
        let missing = || refused("it is a hard link to a file that does not exist");
        let target = self.root.open_directory(&target).map_err(|_| missing())?;
        let stat = fstatat(&target, name, AtFlags::AT_SYMLINK_NOFOLLOW).map_err(|_| missing())?;
        if is_directory(&stat) {
            return Err(refused("it is a hard link to a directory"));
        }
        if present.is_some_and(|present| is_same_file(present, &stat)) {
            return Ok(());
        }
        self.remove_existing(entry, location, present)?;
        linkat(&target, name, &*location.parent, location.name.as_os_str(), AtFlags::empty())
            .map_err(Error::from_errno("make the hard link", &location.display_path))
    }
}

impl EntryLocation {
    fn stat(&self) -> Result<Option<FileStat>, Error> {
        match fstatat(&*self.parent, self.name.as_os_str(), AtFlags::AT_SYMLINK_NOFOLLOW) {
            Ok(stat) => Ok(Some(stat)),
            Err(Errno::ENOENT) => Ok(None),
            Err(errno) => Err(Error::from_errno("look at", &self.display_path)(errno)),
        }
    }
}

/// Sanitizes the path of an entry: the result is relative to the base directory, even if the path starts with `/`.
/// Fails if `..` leads out of it.
pub(crate) fn sanitize_path(path: &[u8]) -> Result<PathBuf, Error> {
    /// `PATH_MAX` of Linux.
    const PATH_BYTES_MAX: usize = 4096;
    if path.len() > PATH_BYTES_MAX {
        return Err(Error::invalid_entry(path, "its name is longer than 4096 bytes"));
    }
    if path.contains(&0) {
        return Err(Error::invalid_entry(path, "its name contains a zero byte"));
    }
    let mut sanitized = PathBuf::new();
    for part in path.split(|byte| *byte == b'/') {
        match part {
            b"" | b"." => {}
            b".." if sanitized.pop() => {}
            b".." => return Err(Error::invalid_entry(path, "it leads out of the archive with \"..\"")),
            name => sanitized.push(OsStr::from_bytes(name)),
        }
    }
    Ok(sanitized)
}

/// Writes the blocks that are not all zeros, and seeks over the others.
fn write_sparse(file: &mut File, bytes: &[u8], hole: &mut u64) -> io::Result<()> {
    let mut data = 0..0;
    for start in (0..bytes.len()).step_by(HOLE_BYTES) {
        let end = bytes.len().min(start + HOLE_BYTES);
        if bytes[start..end].iter().any(|byte| *byte != 0) {
            if data.is_empty() {
                file.seek(SeekFrom::Current(i64::try_from(*hole).unwrap_or(i64::MAX)))?;
                (*hole, data.start) = (0, start);
            }
            data.end = end;
            continue;
        }
        file.write_all(&bytes[data])?;
        data = end..end;
        *hole += (end - start) as u64;
    }
    file.write_all(&bytes[data])
}

fn mkdir_and_open(parent: &OwnedFd, name: &OsStr) -> nix::Result<File> {
    mkdirat(parent, name, Mode::from_bits_truncate(0o700))?;
    open_directory(parent, name)
}

fn open_directory(parent: &OwnedFd, name: &OsStr) -> nix::Result<File> {
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    openat(parent, name, flags, Mode::empty()).map(File::from)
}

/// Removes a file or a directory tree, without following symbolic links.
pub(crate) fn remove_all(parent: &OwnedFd, name: &OsStr, depth: usize) -> nix::Result<()> {
    match unlinkat(parent, name, UnlinkatFlags::NoRemoveDir) {
        Err(Errno::EISDIR | Errno::EPERM) if depth <= DEPTH_MAX => {}
        result => return result,
    }
    let directory = OwnedFd::from(open_directory(parent, name)?);
    for entry in list_names(&directory)? {
        match remove_all(&directory, &entry, depth + 1) {
            Err(Errno::ENOENT) => {}
            result => result?,
        }
    }
    unlinkat(parent, name, UnlinkatFlags::RemoveDir)
}

fn to_timespec((seconds, nanoseconds): (i64, u32)) -> TimeSpec {
    TimeSpec::new(seconds, i64::from(nanoseconds))
}

pub(crate) fn set_times(file: impl AsFd, mtime: (i64, u32)) -> nix::Result<()> {
    let time = to_timespec(mtime);
    ignore_unsupported_time(futimens(file, &time, &time))
}

/// Ignores errors for times that the file system cannot represent. The file then keeps the time of its extraction.
fn ignore_unsupported_time(result: nix::Result<()>) -> nix::Result<()> {
    match result {
        Err(Errno::EINVAL | Errno::EOVERFLOW) => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_traversal_is_refused() {
        let cases: [(&[u8], Option<&str>); 9] = [
            (b"a/b", Some("a/b")),
            (b"/etc/x", Some("etc/x")),
            (b"./a//b/./", Some("a/b")),
            (b"a/../b", Some("b")),
            (b".", Some("")),
            (b"", Some("")),
            (b"../x", None),
            (b"a/../../x", None),
            (b"a\0b", None),
        ];
        for (path, expected) in cases {
            let found = sanitize_path(path).ok();
            assert_eq!(found.as_deref(), expected.map(Path::new), "{}", String::from_utf8_lossy(path));
        }
        assert!(sanitize_path(&[b'x'; 5000]).is_err());
    }
}
