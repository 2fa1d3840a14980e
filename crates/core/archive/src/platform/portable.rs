//! File operations with POSIX calls alone, for the files of a client's user.
//!
//! Paths are resolved name by name, and the kernel follows no symbolic link. Unlike on Linux, each directory of a path
//! must be readable, and a file can be replaced between the check of its type and its use.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, openat, readlinkat};
use nix::sys::stat::{FileStat, Mode, SFlag, fstat, fstatat};
use nix::unistd::{Gid, Uid, fchownat};

use super::Confinement;
use crate::entry::{file_type, is_same_file};
use crate::root::{DirectoryEntry, SYMLINKS_MAX};

/// The flags that open a directory for the `*at` system calls.
pub const DIRECTORY: OFlag = OFlag::O_RDONLY.union(OFlag::O_DIRECTORY);

fn open_name(parent: impl AsFd, name: &OsStr, flags: OFlag) -> nix::Result<OwnedFd> {
    openat(parent, name, flags | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC, Mode::empty())
}

/// Returns the names of a path, the last one first. Those around a leading or trailing `/` are empty.
fn reversed_names(path: &OsStr) -> Vec<OsString> {
    path.as_bytes().rsplit(|byte| *byte == b'/').map(|name| OsStr::from_bytes(name).to_owned()).collect()
}

/// Resolves a path. A symbolic link at its end is followed unless `flags` has `O_NOFOLLOW`.
fn locate(
    root: impl AsFd,
    path: &Path,
    flags: OFlag,
    confinement: Confinement,
) -> nix::Result<DirectoryEntry> {
    if path.is_absolute() && confinement == Confinement::Beneath {
        return Err(Errno::EXDEV);
    }
    let mut parent = open_name(root, OsStr::new("."), DIRECTORY)?;
    // They stay open, because `..` of a directory that is moved meanwhile may be outside of the root.
    let mut ancestors: Vec<OwnedFd> = Vec::new();
    let mut remaining = reversed_names(path.as_os_str());
    let mut links = 0;
    while let Some(name) = remaining.pop() {
        if name.is_empty() || name == "." {
            continue;
        }
        if name == ".." {
            if ancestors.is_empty() && confinement == Confinement::Beneath {
                return Err(Errno::EXDEV);
            }
            parent = ancestors.pop().unwrap_or(parent);
            continue;
        }
        let target = readlinkat(&parent, name.as_os_str()).ok();
        if remaining.is_empty() && (target.is_none() || flags.contains(OFlag::O_NOFOLLOW)) {
            return Ok(DirectoryEntry { parent, name });
        }
        let Some(target) = target else {
            let child = open_name(&parent, &name, DIRECTORY)?;
            ancestors.push(std::mem::replace(&mut parent, child));
            continue;
        };
        links += 1;
        if links > SYMLINKS_MAX || confinement != Confinement::InRoot {
            return Err(Errno::ELOOP);
        }
        if Path::new(&target).is_absolute() {
            ancestors.truncate(1);
            parent = ancestors.pop().unwrap_or(parent);
        }
        remaining.extend(reversed_names(&target));
    }
    Ok(DirectoryEntry { parent, name: ".".into() })
}

/// Opens an existing path.
pub fn open(root: impl AsFd, path: &Path, flags: OFlag, confinement: Confinement) -> nix::Result<OwnedFd> {
    let entry = locate(root, path, flags, confinement)?;
    open_name(&entry.parent, &entry.name, flags)
}

/// Opens a regular file. Returns `None` for anything else.
pub fn open_regular(
    root: impl AsFd,
    path: &Path,
    flags: OFlag,
    confinement: Confinement,
) -> nix::Result<Option<File>> {
    let entry = locate(root, path, flags, confinement)?;
    if file_type(&entry.stat()?) != SFlag::S_IFREG {
        return Ok(None);
    }
    let file = File::from(open_name(&entry.parent, &entry.name, flags)?);
    Ok((file_type(&fstat(&file)?) == SFlag::S_IFREG).then_some(file))
}

/// Returns the target of a symbolic link, or `None` for another file.
pub fn read_link(root: impl AsFd, path: &Path, confinement: Confinement) -> nix::Result<Option<OsString>> {
    let entry = locate(root, path, OFlag::O_NOFOLLOW, confinement)?;
    entry.stat()?;
    Ok(readlinkat(&entry.parent, entry.name.as_os_str()).ok())
}

/// Opens a regular file for reading. Fails with `ESTALE` if it was replaced.
pub fn open_listed(parent: &OwnedFd, name: &OsStr, listed: &FileStat) -> nix::Result<File> {
    let file = open_name(parent, name, OFlag::O_RDONLY)?;
    if is_same_file(&fstat(&file)?, listed) { Ok(file.into()) } else { Err(Errno::ESTALE) }
}

/// Returns `true` for the mount point of another file system.
pub fn is_mount(parent: &OwnedFd, name: &OsStr) -> bool {
    let stats = fstat(parent).ok().zip(fstatat(parent, name, AtFlags::AT_SYMLINK_NOFOLLOW).ok());
    stats.is_some_and(|(parent, entry)| parent.st_dev != entry.st_dev)
}

/// Sets the owner of a file without opening or following it. Fails with `ESTALE` if it has another type.
pub fn set_owner(parent: &OwnedFd, name: &OsStr, kind: SFlag, (uid, gid): (Uid, Gid)) -> nix::Result<()> {
    if file_type(&fstatat(parent, name, AtFlags::AT_SYMLINK_NOFOLLOW)?) != kind {
        return Err(Errno::ESTALE);
    }
    fchownat(parent, name, Some(uid), Some(gid), AtFlags::AT_SYMLINK_NOFOLLOW)
}

/// Refuses to create a device or named pipe: nix has no `mknodat(2)` for macOS.
pub fn make_node(
    _parent: &OwnedFd,
    _name: &OsStr,
    _kind: SFlag,
    _mode: Mode,
    _device: u64,
) -> nix::Result<()> {
    Err(Errno::EOPNOTSUPP)
}
