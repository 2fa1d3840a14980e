//! The directory that a sender reads. No symbolic link in it is followed.

use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use archive::platform::{self, Confinement};
use dockerfile::IgnorePatterns;
use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, readlinkat};
use nix::sys::stat::{FileStat, SFlag, fstatat};

use crate::entry::{Entry, Kind, NANOSECONDS_PER_SECOND, VERSION_ATTRIBUTE};
use crate::selection::Selection;
use crate::{DEPTH_MAX, Error, Limits, SendOptions};

/// Opens a path that contains no symbolic link; the directory itself if the path is empty.
pub(crate) fn open_beneath(root: impl AsFd, path: &Path, flags: OFlag) -> nix::Result<OwnedFd> {
    platform::open(root, path, flags, Confinement::Beneath)
}

/// Opens a directory, and returns its sorted names.
pub(crate) fn read_directory(root: &OwnedFd, path: &Path) -> nix::Result<(Dir, Vec<OsString>)> {
    let mut directory = Dir::from_fd(open_beneath(root, path, OFlag::O_RDONLY | OFlag::O_DIRECTORY)?)?;
    let names = directory.iter().map(|entry| Ok(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned()));
    let mut names = names.collect::<nix::Result<Vec<_>>>()?;
    names.retain(|name| name != "." && name != "..");
    names.sort_unstable();
    Ok((directory, names))
}

/// Returns the selected entries except sockets, sorted by path components.
pub(crate) fn list(root: &OwnedFd, options: &SendOptions) -> Result<Vec<Entry>, Error> {
    let mut walk = Walk {
        root,
        options,
        ignored: IgnorePatterns::new(options.exclude_patterns.iter().map(String::as_str)),
        selection: Selection::resolve(root, &options.follow_paths),
        first_paths: HashMap::new(),
        entries: Vec::new(),
    };
    walk.visit_directory(Path::new(""))?;
    Ok(walk.entries)
}

struct Walk<'a> {
    root: &'a OwnedFd,
    options: &'a SendOptions,
    ignored: IgnorePatterns,
    selection: Selection,
    /// The first listed path of each file with several hard links, by device and inode number.
    first_paths: HashMap<(u64, u64), PathBuf>,
    entries: Vec<Entry>,
}

impl Walk<'_> {
    fn visit_directory(&mut self, path: &Path) -> Result<(), Error> {
        if path.iter().count() > DEPTH_MAX {
            return Err(Error::Limit { limit: DEPTH_MAX, unit: "nested directories" });
        }
        let (directory, names) = match read_directory(self.root, path) {
            Err(Errno::ENOENT) => return Ok(()),
            Err(Errno::EACCES) if self.ignored.is_ignored(&path.to_string_lossy()) => return Ok(()),
            result => result.map_err(Error::file("read", path))?,
        };
        let is_selected = path.ancestors().any(|tree| self.selection.trees.contains(tree));
        for name in names {
            let path = path.join(&name);
            if is_selected || self.selection.traversed.contains(&path) {
                self.visit_entry(&directory, &name, &path)?;
            }
        }
        Ok(())
    }

    fn visit_entry(&mut self, directory: &Dir, name: &OsStr, path: &Path) -> Result<(), Error> {
        let text = path.to_string_lossy();
        let is_ignored = self.ignored.is_ignored(&text);
        if is_ignored && self.ignored.is_pruned(&text) {
            return Ok(());
        }
        let stat = match fstatat(directory, name, AtFlags::AT_SYMLINK_NOFOLLOW) {
            // It was removed meanwhile.
            Err(Errno::ENOENT) => return Ok(()),
            result => result.map_err(Error::file("read", path))?,
        };
        let kind = match SFlag::from_bits_truncate(stat.st_mode) & SFlag::S_IFMT {
            SFlag::S_IFDIR => {
                self.push(path, Kind::Directory, &stat)?;
                let length = self.entries.len();
                self.visit_directory(path)?;
                // An ignored directory is listed only for the exceptions in it.
                if is_ignored && self.entries.len() == length {
                    self.entries.pop();
                }
                return Ok(());
            }
            _ if is_ignored => return Ok(()),
            SFlag::S_IFREG => self.file_kind(path, &stat),
            SFlag::S_IFLNK => Kind::Symlink(readlinkat(directory, name).map_err(Error::file("read", path))?),
            SFlag::S_IFIFO => Kind::Fifo,
            SFlag::S_IFCHR => Kind::CharDevice(platform::device(&stat)),
            SFlag::S_IFBLK => Kind::BlockDevice(platform::device(&stat)),
            _ => return Ok(()),
        };
        self.push(path, kind, &stat)
    }

    fn file_kind(&mut self, path: &Path, stat: &FileStat) -> Kind {
        if stat.st_nlink > 1 {
            let first = self.first_paths.entry(platform::file_id(stat)).or_insert_with(|| path.to_owned());
            if first != path {
                return Kind::HardLink(first.clone());
            }
        }
        Kind::File { size_bytes: stat.st_size.unsigned_abs() }
    }

    fn push(&mut self, path: &Path, kind: Kind, stat: &FileStat) -> Result<(), Error> {
        if self.entries.len() == Limits::default().entries_max {
            return Err(Error::Limit { limit: self.entries.len(), unit: "files" });
        }
        let (seconds, nanoseconds) = self
            .options
            .fixed_time_seconds
            .map_or((stat.st_mtime, stat.st_mtime_nsec), |seconds| (seconds, 0));
        let version = self.options.has_versions.then(|| {
            let parts =
                [stat.st_ino.to_le_bytes(), stat.st_ctime.to_le_bytes(), stat.st_ctime_nsec.to_le_bytes()];
            (VERSION_ATTRIBUTE.to_owned(), parts.concat())
        });
        self.entries.push(Entry {
            path: path.to_owned(),
            kind,
            permissions: platform::permissions(stat),
            modified_ns: seconds.saturating_mul(NANOSECONDS_PER_SECOND).saturating_add(nanoseconds),
            xattrs: version.into_iter().collect(),
        });
        Ok(())
    }
}
