//! A root directory that path resolution cannot leave.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Permissions};
use std::io::{Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, open, openat};
use nix::sys::stat::{FileStat, Mode, fstatat};
use nix::unistd::{UnlinkatFlags, unlinkat};

use crate::Error;
use crate::platform::{self, Confinement};
use crate::xattrs::OverlayAttributes;

/// Limit for symbolic links in a path, as in the kernel.
pub(crate) const SYMLINKS_MAX: usize = 40;

/// A directory to which all path resolution is confined, whatever symbolic links, mounts or names it contains.
#[derive(Debug)]
pub struct Root {
    directory: OwnedFd,
    pub(crate) overlay: OverlayAttributes,
}

/// A name in an open directory, as the `*at` system calls take it.
#[derive(Debug)]
pub(crate) struct DirectoryEntry {
    pub(crate) parent: OwnedFd,
    /// `.` for the directory itself.
    pub(crate) name: OsString,
}

impl Root {
    pub fn open(path: &Path) -> Result<Root, Error> {
        let flags = platform::DIRECTORY | OFlag::O_CLOEXEC;
        let directory = open(path, flags, Mode::empty()).map_err(Error::from_errno("open", path))?;
        Ok(Root { directory, overlay: OverlayAttributes::Drop })
    }

    /// Like [`Root::open`], but packing and unpacking keep the attributes of overlayfs. Never use it for a layer.
    pub fn open_volume(path: &Path) -> Result<Root, Error> {
        Ok(Root { overlay: OverlayAttributes::Keep, ..Root::open(path)? })
    }

    /// Uses an open directory as a root.
    pub fn from_directory(directory: &File) -> Result<Root, Error> {
        let flags = platform::DIRECTORY | OFlag::O_CLOEXEC;
        let opened = openat(directory, ".", flags, Mode::empty());
        Ok(Root {
            directory: opened.map_err(Error::from_errno("open", Path::new("/")))?,
            overlay: OverlayAttributes::Drop,
        })
    }

    /// Opens a subdirectory as a root of its own.
    pub fn open_subdirectory(&self, path: &Path) -> Result<Root, Error> {
        Ok(Root { directory: self.open_directory(path)?, overlay: self.overlay })
    }

    /// Reads a text file, and fails if it is longer than `bytes_max`. Does not follow symbolic links.
    pub fn read_text(&self, path: &Path, bytes_max: u64) -> Result<String, Error> {
        let file = self.open_regular(path, OFlag::O_RDONLY, Confinement::InRootWithoutSymlinks)?;
        let mut limited = file.take(bytes_max.saturating_add(1));
        let errno = match std::io::read_to_string(&mut limited) {
            Ok(text) if limited.limit() > 0 => return Ok(text),
            Ok(_) => Errno::EFBIG,
            Err(error) => error.raw_os_error().map_or(Errno::EILSEQ, Errno::from_raw),
        };
        Err(Error::from_errno("read", path)(errno))
    }

    /// Replaces the content of an existing file in place, so that processes that have it open or mounted see the
    /// change. Does not follow symbolic links.
    pub fn overwrite(&self, path: &Path, contents: &[u8]) -> Result<(), Error> {
        let mut file =
            self.open_regular(path, OFlag::O_WRONLY | OFlag::O_TRUNC, Confinement::InRootWithoutSymlinks)?;
        file.write_all(contents).map_err(|error| {
            let errno = error.raw_os_error().map_or(Errno::EIO, Errno::from_raw);
            Error::from_errno("write", path)(errno)
        })
    }

    /// Opens a regular file for reading. Does not follow symbolic links.
    pub fn open_for_reading(&self, path: &Path) -> Result<File, Error> {
        self.open_regular(path, OFlag::O_RDONLY, Confinement::InRootWithoutSymlinks)
    }

    /// Opens a regular file for writing. A missing one is created durably, and private to this user and group.
    pub fn open_or_create(&self, path: &Path, (uid, gid): (u32, u32)) -> Result<File, Error> {
        let (parent, name) = split_parent(path);
        let to_error = Error::from_errno("create", path);
        let parent =
            File::from(self.resolve(parent, OFlag::O_RDONLY | OFlag::O_DIRECTORY).map_err(&to_error)?);
        let flags = OFlag::O_WRONLY | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
        // Its owner may open it at once, and would take a refusal for an error.
        let file = match openat(&parent, name.unwrap_or_default(), flags, Mode::from_bits_truncate(0o644)) {
            Err(Errno::EEXIST) => {
                return self.open_regular(path, OFlag::O_WRONLY, Confinement::InRootWithoutSymlinks);
            }
            created => File::from(created.map_err(to_error)?),
        };
        fchown(&file, Some(uid), Some(gid))
            .and_then(|()| file.set_permissions(Permissions::from_mode(0o600)))
            .and_then(|()| parent.sync_all())
            .map_err(Error::from_io("create", path))?;
        Ok(file)
    }

    /// Removes a file if it exists.
    pub fn remove_file(&self, path: &Path) -> Result<(), Error> {
        let DirectoryEntry { parent, name } = self.locate(path)?;
        match unlinkat(&parent, name.as_os_str(), UnlinkatFlags::NoRemoveDir) {
            Err(Errno::ENOENT) => Ok(()),
            removed => removed.map_err(Error::from_errno("remove", path)),
        }
    }

    /// Opens a regular file. Anything else, such as a device, is refused without being opened.
    pub(crate) fn open_regular(
        &self,
        path: &Path,
        flags: OFlag,
        confinement: Confinement,
    ) -> Result<File, Error> {
        platform::open_regular(self, path, flags, confinement)
            .and_then(|file| file.ok_or(Errno::EINVAL))
            .map_err(Error::from_errno("open", path))
    }

    /// Opens the directory at a path, following symbolic links.
    pub(crate) fn open_directory(&self, path: &Path) -> Result<OwnedFd, Error> {
        self.resolve(path, platform::DIRECTORY).map_err(Error::from_errno("open", path))
    }

    /// Opens a path as if this root were `/`.
    pub(crate) fn resolve(&self, path: &Path, flags: OFlag) -> nix::Result<OwnedFd> {
        platform::open(self, path, flags, Confinement::InRoot)
    }

    /// Opens the parent directory of a path. As usual, a symbolic link at the end is followed only if the path ends in
    /// `/` or `/.`.
    pub(crate) fn locate(&self, path: &Path) -> Result<DirectoryEntry, Error> {
        let (parent, name) = split_parent(path);
        match name {
            Some(name) => Ok(DirectoryEntry { parent: self.open_directory(parent)?, name: name.to_owned() }),
            None => Ok(DirectoryEntry { parent: self.open_directory(path)?, name: ".".into() }),
        }
    }

    /// Resolves all symbolic links of a path, as far as it exists. The result is absolute inside the root.
    pub fn canonicalize(&self, path: &Path) -> Result<PathBuf, Error> {
        let mut resolved = PathBuf::new();
        let mut remaining: Vec<OsString> = components(path).rev().map(OsStr::to_owned).collect();
        let mut links = 0;
        while let Some(part) = remaining.pop() {
            if part == ".." {
                resolved.pop();
                continue;
            }
            let current = resolved.join(&part);
            let Ok(Some(target)) = platform::read_link(self, &current, Confinement::InRoot) else {
                resolved = current;
                continue;
            };
            links += 1;
            if links > SYMLINKS_MAX {
                return Err(Error::from_errno("follow", path)(Errno::ELOOP));
            }
            let target = Path::new(&target);
            if target.is_absolute() {
                resolved = PathBuf::new();
            }
            remaining.extend(components(target).rev().map(OsStr::to_owned));
        }
        Ok(Path::new("/").join(resolved))
    }
}

impl AsFd for Root {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.directory.as_fd()
    }
}

impl DirectoryEntry {
    pub(crate) fn stat(&self) -> nix::Result<FileStat> {
        fstatat(&self.parent, self.name.as_os_str(), AtFlags::AT_SYMLINK_NOFOLLOW)
    }
}

/// Splits a path into its parent and its last name. The name is `None` if the path ends in `/`, `.` or `..`.
pub(crate) fn split_parent(path: &Path) -> (&Path, Option<&OsStr>) {
    let bytes = path.as_os_str().as_bytes();
    let start = bytes.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
    match &bytes[start..] {
        b"" | b"." | b".." => (path, None),
        name => (Path::new(OsStr::from_bytes(&bytes[..start])), Some(OsStr::from_bytes(name))),
    }
}

fn components(path: &Path) -> impl DoubleEndedIterator<Item = &OsStr> {
    let parts = path.as_os_str().as_bytes().split(|byte| *byte == b'/');
    parts.filter(|part| !part.is_empty() && *part != b".").map(OsStr::from_bytes)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn paths_are_split_at_their_last_name() {
        let cases = [
            ("/a/b", "/a/", Some("b")),
            ("b", "", Some("b")),
            ("/a/b/", "/a/b/", None),
            ("/a/b/.", "/a/b/.", None),
            ("/a/..", "/a/..", None),
            ("/", "/", None),
            ("", "", None),
        ];
        for (path, parent, name) in cases {
            assert_eq!(split_parent(Path::new(path)), (Path::new(parent), name.map(OsStr::new)), "{path}");
        }
    }

    #[test]
    fn symlinks_resolve_only_inside_the_root() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("a/b")).unwrap();
        for (target, link) in [
            ("/a", "abs"),
            ("../../../../a/b", "a/up"),
            ("loop", "loop"),
            ("gone/x", "dangling"),
            ("abs/b", "two"),
        ] {
            symlink(target, dir.path().join(link)).unwrap();
        }
        let root = Root::open(dir.path()).unwrap();
        let cases = [
            ("abs", Some("/a")),
            ("a/up", Some("/a/b")),
            ("/two/", Some("/a/b")),
            ("dangling", Some("/gone/x")),
            ("../../etc", Some("/etc")),
            ("loop", None),
        ];
        for (path, expected) in cases {
            let found = root.canonicalize(Path::new(path)).ok();
            assert_eq!(found.as_deref(), expected.map(Path::new), "{path}");
        }
        assert!(root.open_directory(Path::new("a/up")).is_ok());
        assert!(matches!(root.open_directory(Path::new("dangling")), Err(Error::NotFound { .. })));
        assert!(matches!(root.open_directory(Path::new("../../etc")), Err(Error::NotFound { .. })));
    }
}
