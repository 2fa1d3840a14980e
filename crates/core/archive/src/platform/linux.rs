//! File operations with `openat2(2)` and `O_PATH`, which are safe in a tree that a hostile process changes.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, OpenHow, ResolveFlag, openat, readlinkat};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{FileStat, Mode, SFlag, fstat, mknodat, umask};
use nix::unistd::{Gid, Uid, fchownat};

use super::Confinement;
use crate::entry::{file_type, is_same_file};
use crate::path_resolution::{openat2, reopen_regular};

/// The flags that open a directory for the `*at` system calls.
pub const DIRECTORY: OFlag = OFlag::O_PATH.union(OFlag::O_DIRECTORY);
const ENTRY: OFlag = OFlag::O_PATH.union(OFlag::O_NOFOLLOW).union(OFlag::O_CLOEXEC);

/// Opens an existing path.
pub fn open(root: impl AsFd, path: &Path, flags: OFlag, confinement: Confinement) -> nix::Result<OwnedFd> {
    let in_root = ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS;
    let resolve = match confinement {
        Confinement::InRoot => in_root,
        Confinement::InRootWithoutSymlinks => in_root | ResolveFlag::RESOLVE_NO_SYMLINKS,
        Confinement::Beneath => ResolveFlag::RESOLVE_BENEATH | ResolveFlag::RESOLVE_NO_SYMLINKS,
    };
    let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
    openat2(root, path, OpenHow::new().flags(flags | OFlag::O_CLOEXEC).resolve(resolve))
}

/// Opens a regular file. Returns `None` for anything else, without opening it.
pub fn open_regular(
    root: impl AsFd,
    path: &Path,
    flags: OFlag,
    confinement: Confinement,
) -> nix::Result<Option<File>> {
    reopen_regular(open(root, path, OFlag::O_PATH, confinement)?, flags)
}

/// Returns the target of a symbolic link, or `None` for another file.
pub fn read_link(root: impl AsFd, path: &Path, confinement: Confinement) -> nix::Result<Option<OsString>> {
    Ok(readlinkat(open(root, path, ENTRY, confinement)?, "").ok())
}

/// Opens a regular file for reading. Fails with `ESTALE` if it was replaced, without opening what has replaced it.
pub fn open_listed(parent: &OwnedFd, name: &OsStr, listed: &FileStat) -> nix::Result<File> {
    let found = openat(parent, name, ENTRY, Mode::empty())?;
    if !is_same_file(&fstat(&found)?, listed) {
        return Err(Errno::ESTALE);
    }
    reopen_regular(found, OFlag::O_RDONLY)?.ok_or(Errno::ESTALE)
}

/// Returns `true` for a mount point.
pub fn is_mount(parent: &OwnedFd, name: &OsStr) -> bool {
    let how = OpenHow::new().flags(ENTRY).resolve(ResolveFlag::RESOLVE_NO_XDEV);
    openat2(parent, name, how).is_err_and(|errno| errno == Errno::EXDEV)
}

/// Sets the owner of a file without opening or following it. Fails with `ESTALE` if it has another type.
pub fn set_owner(parent: &OwnedFd, name: &OsStr, kind: SFlag, (uid, gid): (Uid, Gid)) -> nix::Result<()> {
    let file = openat(parent, name, ENTRY, Mode::empty())?;
    if file_type(&fstat(&file)?) != kind {
        return Err(Errno::ESTALE);
    }
    fchownat(&file, "", Some(uid), Some(gid), AtFlags::AT_EMPTY_PATH)
}

/// Creates a device or named pipe with a mode to which the umask does not apply.
pub fn make_node(parent: &OwnedFd, name: &OsStr, kind: SFlag, mode: Mode, device: u64) -> nix::Result<()> {
    if mode.is_empty() {
        return mknodat(parent, name, kind, mode, device);
    }
    // The umask is shared by all threads of the process unless one calls `unshare(CLONE_FS)`.
    let run = || {
        unshare(CloneFlags::CLONE_FS)?;
        umask(Mode::empty());
        mknodat(parent, name, kind, mode, device)
    };
    std::thread::scope(|scope| scope.spawn(run).join().unwrap_or(Err(Errno::EIO)))
}
