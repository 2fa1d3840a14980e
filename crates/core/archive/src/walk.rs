//! Traversal of file trees, without following symbolic links.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;

use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat, readlinkat};
use nix::sys::stat::{FileStat, Mode, SFlag, fstat, fstatat};

use crate::entry::{Entry, EntryKind, file_type, is_directory};
use crate::root::DirectoryEntry;
use crate::xattrs::OverlayAttributes;
use crate::{Error, platform, xattrs};

/// Limit for nested directories. The walk holds one descriptor per level.
pub(crate) const DEPTH_MAX: usize = 256;

/// A file that the walk visits.
pub(crate) struct VisitedFile<'a> {
    /// Relative to the top of the tree; empty for the top itself.
    pub(crate) path: &'a [u8],
    pub(crate) stat: &'a FileStat,
    /// Whether this is a mount point whose content is skipped.
    pub(crate) is_mount: bool,
    pub(crate) parent: &'a OwnedFd,
    pub(crate) name: &'a OsStr,
    /// The path of an earlier hard link to the same file.
    pub(crate) first_path: Option<&'a [u8]>,
    /// The open directory, if it is one.
    pub(crate) directory: Option<&'a File>,
}

type Visit<'v> = dyn FnMut(&VisitedFile<'_>) -> Result<(), Error> + 'v;

/// Visits all files of a tree except sockets: a directory before its entries, and those sorted by name.
pub(crate) fn walk(
    top: &DirectoryEntry,
    display_root: &Path,
    crosses_mounts: bool,
    visit: &mut Visit<'_>,
) -> Result<(), Error> {
    walk_except(top, display_root, crosses_mounts, &|_, _| false, visit)
}

/// Like [`walk`], without the entries for whose path and status `is_excluded` holds, and without their contents.
pub(crate) fn walk_except(
    top: &DirectoryEntry,
    display_root: &Path,
    crosses_mounts: bool,
    is_excluded: &dyn Fn(&[u8], &FileStat) -> bool,
    visit: &mut Visit<'_>,
) -> Result<(), Error> {
    let stat = top.stat().map_err(Error::from_errno("look at", display_root))?;
    let mut walk = Walk { display_root, crosses_mounts, is_excluded, first_paths: HashMap::new(), visit };
    walk.visit_entry(&top.parent, &top.name, &mut Vec::new(), &stat, 0)
}

struct Walk<'v, 'w> {
    display_root: &'v Path,
    crosses_mounts: bool,
    is_excluded: &'v dyn Fn(&[u8], &FileStat) -> bool,
    /// The first path of each file with several hard links, by device and inode number.
    first_paths: HashMap<(u64, u64), Vec<u8>>,
    visit: &'v mut Visit<'w>,
}

impl Walk<'_, '_> {
    fn visit_entry(
        &mut self,
        parent: &OwnedFd,
        name: &OsStr,
        path: &mut Vec<u8>,
        stat: &FileStat,
        depth: usize,
    ) -> Result<(), Error> {
        let is_mount = !self.crosses_mounts && depth > 0 && platform::is_mount(parent, name);
        if is_directory(stat) && !is_mount {
            return self.visit_directory(parent, name, path, depth);
        }
        let link = self.first_hard_link(stat, path);
        let visited =
            VisitedFile { path, stat, is_mount, parent, name, first_path: link.as_deref(), directory: None };
        (self.visit)(&visited)
    }

    fn visit_directory(
        &mut self,
        parent: &OwnedFd,
        name: &OsStr,
        path: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Error> {
        let failed = Error::from_errno("open", &self.display_path(path));
        if depth > DEPTH_MAX {
            return Err(Error::TooDeep { path: self.display_path(path), depth_max: DEPTH_MAX });
        }
        let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let directory = match openat(parent, name, flags, Mode::empty()) {
            // The directory was removed during the walk.
            Err(Errno::ENOENT) if depth > 0 => return Ok(()),
            result => result.map_err(&failed)?,
        };
        let stat = fstat(&directory).map_err(&failed)?;
        let names = list_names(&directory).map_err(&failed)?;
        let directory = File::from(directory);
        let visited = VisitedFile {
            path,
            stat: &stat,
            is_mount: false,
            parent,
            name,
            first_path: None,
            directory: Some(&directory),
        };
        (self.visit)(&visited)?;
        let directory = OwnedFd::from(directory);
        for name in names {
            let length = path.len();
            if length > 0 {
                path.push(b'/');
            }
            path.extend_from_slice(name.as_bytes());
            let flags = AtFlags::AT_SYMLINK_NOFOLLOW;
            let result = match fstatat(&directory, name.as_os_str(), flags) {
                Ok(stat) if (self.is_excluded)(path, &stat) => Ok(()),
                Ok(stat) => self.visit_entry(&directory, &name, path, &stat, depth + 1),
                Err(Errno::ENOENT) => Ok(()),
                Err(errno) => Err(Error::from_errno("look at", &self.display_path(path))(errno)),
            };
            path.truncate(length);
            result?;
        }
        Ok(())
    }

    /// Returns the path of an earlier hard link to the same file, or records this one as the first.
    fn first_hard_link(&mut self, stat: &FileStat, path: &[u8]) -> Option<Vec<u8>> {
        if stat.st_nlink < 2 || path.is_empty() {
            return None;
        }
        let key = platform::file_id(stat);
        let earlier = self.first_paths.get(&key).cloned();
        if earlier.is_none() {
            self.first_paths.insert(key, path.to_vec());
        }
        earlier
    }

    fn display_path(&self, path: &[u8]) -> std::path::PathBuf {
        self.display_root.join(OsStr::from_bytes(path))
    }
}

impl VisitedFile<'_> {
    /// Returns the entry, and for a regular file also its open descriptor. Returns `None` for sockets and for files
    /// that were removed meanwhile.
    ///
    /// Fails if another file has taken the place of the one that was listed. That one is not read, and opening it does
    /// not block.
    pub(crate) fn read_entry(&self) -> Result<Option<(Entry, Option<File>)>, Error> {
        self.read_entry_with(OverlayAttributes::Drop)
    }

    /// Like [`VisitedFile::read_entry`], with a choice for the attributes of overlayfs.
    pub(crate) fn read_entry_with(
        &self,
        overlay: OverlayAttributes,
    ) -> Result<Option<(Entry, Option<File>)>, Error> {
        match self.read_existing_entry(overlay) {
            Err(Error::NotFound { .. }) if !self.path.is_empty() => Ok(None),
            result => result,
        }
    }

    fn read_existing_entry(
        &self,
        overlay: OverlayAttributes,
    ) -> Result<Option<(Entry, Option<File>)>, Error> {
        let Some(kind) = EntryKind::from_stat(self.stat) else { return Ok(None) };
        let mut entry = Entry::from_stat(kind, self.path.to_vec(), self.stat);
        if self.is_mount {
            entry.size = 0;
            return Ok(Some((entry, None)));
        }
        if let Some(link) = self.first_path {
            (entry.kind, entry.link, entry.size) = (EntryKind::HardLink, link.to_vec(), 0);
            return Ok(Some((entry, None)));
        }
        let path = Path::new(OsStr::from_bytes(self.path));
        match kind {
            EntryKind::Symlink => {
                let target =
                    readlinkat(self.parent, self.name).map_err(Error::from_errno("read the link", path))?;
                entry.link = target.into_vec();
            }
            EntryKind::File => {
                let file = platform::open_listed(self.parent, self.name, self.stat)
                    .map_err(Error::from_errno("open", path))?;
                // The size may have changed since the file was listed.
                let stat = fstat(&file).map_err(Error::from_errno("look at", path))?;
                entry = Entry::from_stat(kind, self.path.to_vec(), &stat);
                entry.xattrs =
                    xattrs::read(&file, overlay).map_err(Error::from_io("read the attributes of", path))?;
                return Ok(Some((entry, Some(file))));
            }
            EntryKind::Directory => {
                if let Some(directory) = self.directory {
                    let read = xattrs::read(directory, overlay);
                    entry.xattrs = read.map_err(Error::from_io("read the attributes of", path))?;
                }
            }
            EntryKind::HardLink | EntryKind::CharDevice | EntryKind::BlockDevice | EntryKind::Fifo => {}
        }
        Ok(Some((entry, None)))
    }

    /// Returns `true` for a whiteout of overlayfs, which marks a deleted file.
    pub(crate) fn is_whiteout(&self) -> bool {
        file_type(self.stat) == SFlag::S_IFCHR && self.stat.st_rdev == 0
    }

    /// Returns `true` for a directory that hides those of lower layers.
    pub(crate) fn is_opaque(&self) -> bool {
        self.directory.is_some_and(xattrs::is_opaque)
    }
}

/// Returns the sorted names in a directory, so that equal trees produce equal archives.
pub(crate) fn list_names(directory: &OwnedFd) -> nix::Result<Vec<OsString>> {
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let mut listing = Dir::openat(directory, ".", flags, Mode::empty())?;
    let mut names = Vec::new();
    for entry in listing.iter() {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        if name != b"." && name != b".." {
            names.push(OsStr::from_bytes(name).to_owned());
        }
    }
    names.sort_unstable();
    Ok(names)
}
