//! Detached mounts: created with `open_tree(2)` or `fsmount(2)`, configured with `mount_setattr(2)`, and attached
//! with `move_mount(2)`.
//!
//! A mount is therefore never visible without its flags, and each path is resolved only once.

use std::ffi::{CStr, CString};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

use libc::{c_char, c_long, c_uint};

use crate::kernel::check;

const EMPTY_PATH: c_uint = libc::AT_EMPTY_PATH as c_uint;
const RECURSIVE: c_uint = libc::AT_RECURSIVE as c_uint;
const ATTACH_FROM_EMPTY_PATH: c_uint = 0x4;
const ATTACH_TO_EMPTY_PATH: c_uint = 0x40;
const SET_FLAG: c_uint = 0;
const SET_STRING: c_uint = 1;
const CREATE: c_uint = 6;
const CLOSE_ON_EXEC: c_uint = 1;

/// Mount attributes (`MOUNT_ATTR_*`).
pub(crate) mod flags {
    pub(crate) const READ_ONLY: u64 = 0x1;
    pub(crate) const NO_SUID: u64 = 0x2;
    pub(crate) const NO_DEV: u64 = 0x4;
    pub(crate) const NO_EXEC: u64 = 0x8;
    pub(crate) const NO_ATIME: u64 = 0x10;
    pub(crate) const STRICT_ATIME: u64 = 0x20;
    /// The mask of the access time attributes.
    pub(crate) const ATIME: u64 = 0x70;
    pub(crate) const NO_DIR_ATIME: u64 = 0x80;
}

/// The mounts that an operation applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    Top,
    Whole,
}

impl Depth {
    fn flag(self) -> c_uint {
        match self {
            Depth::Top => 0,
            Depth::Whole => RECURSIVE,
        }
    }
}

/// A detached mount, possibly with submounts.
#[derive(Debug)]
pub(crate) struct DetachedMount(OwnedFd);

/// The kernel's `struct mount_attr`.
#[repr(C)]
struct MountAttr {
    set: u64,
    clear: u64,
    propagation: u64,
    user_namespace: u64,
}

impl DetachedMount {
    /// Clones the mount of an open file or directory, with that file or directory as its root.
    pub(crate) fn of(source: &impl AsRawFd, depth: Depth) -> io::Result<DetachedMount> {
        let how = libc::OPEN_TREE_CLONE | libc::OPEN_TREE_CLOEXEC | EMPTY_PATH | depth.flag();
        // SAFETY: the empty path outlives the call; a returned descriptor is new, and nothing else owns it.
        let fd = check(unsafe { libc::syscall(libc::SYS_open_tree, source.as_raw_fd(), c"".as_ptr(), how) })?;
        Ok(DetachedMount::from_number(fd))
    }

    /// Creates a tmpfs. Options without `=` are flags of the file system.
    pub(crate) fn tmpfs(options: &[String], flags: u64) -> io::Result<DetachedMount> {
        DetachedMount::new(c"tmpfs", "tmpfs", options, flags)
    }

    /// Creates a mount of a file system without a device. The source is only a name in the mount table.
    pub(crate) fn new(
        kind: &CStr,
        source: &str,
        options: &[String],
        flags: u64,
    ) -> io::Result<DetachedMount> {
        // SAFETY: the name outlives the call.
        let fd = check(unsafe { libc::syscall(libc::SYS_fsopen, kind.as_ptr(), CLOSE_ON_EXEC) })?;
        let context = DetachedMount::from_number(fd).0;
        fsconfig(&context, SET_STRING, Some("source"), Some(source))?;
        for option in options {
            let set = match option.split_once('=') {
                Some((key, value)) => fsconfig(&context, SET_STRING, Some(key), Some(value)),
                None => fsconfig(&context, SET_FLAG, Some(option), None),
            };
            set.map_err(|error| io::Error::new(error.kind(), format!("option {option}: {error}")))?;
        }
        fsconfig(&context, CREATE, None, None)?;
        // SAFETY: no memory is passed; a returned descriptor is new, and nothing else owns it.
        let fd =
            check(unsafe { libc::syscall(libc::SYS_fsmount, context.as_raw_fd(), CLOSE_ON_EXEC, flags) })?;
        Ok(DetachedMount::from_number(fd))
    }

    fn from_number(fd: c_long) -> DetachedMount {
        // SAFETY: the kernel has just returned this new descriptor, which nothing else owns.
        DetachedMount(unsafe { OwnedFd::from_raw_fd(fd as RawFd) })
    }

    /// Sets mount attributes.
    pub(crate) fn set_attributes(&self, flags: u64, depth: Depth) -> io::Result<()> {
        set_attributes(&self.0, flags, depth)
    }

    /// Sets the propagation type: `MS_PRIVATE`, `MS_SLAVE` or `MS_SHARED`.
    pub(crate) fn set_propagation(&self, propagation: u64, depth: Depth) -> io::Result<()> {
        change(&self.0, &MountAttr { set: 0, clear: 0, propagation, user_namespace: 0 }, depth)
    }

    /// Attaches the mount to an open file or directory.
    pub(crate) fn attach(&self, target: &File) -> io::Result<()> {
        let (from, to, path) = (self.0.as_raw_fd(), target.as_raw_fd(), c"".as_ptr());
        let how = ATTACH_FROM_EMPTY_PATH | ATTACH_TO_EMPTY_PATH;
        // SAFETY: the empty path outlives the call.
        check(unsafe { libc::syscall(libc::SYS_move_mount, from, path, to, path, how) })?;
        Ok(())
    }
}

/// Returns a detached read-only mount of a file, which can be executed as `/proc/self/fd/N`.
pub fn read_only_mount(file: &File) -> io::Result<OwnedFd> {
    let mount = DetachedMount::of(file, Depth::Top)?;
    mount.set_attributes(flags::READ_ONLY, Depth::Top)?;
    Ok(mount.0)
}

/// Sets attributes of a mount, which may be attached, through its open root directory.
pub(crate) fn set_attributes(mount: &impl AsRawFd, flags: u64, depth: Depth) -> io::Result<()> {
    change(mount, &MountAttr { set: flags, clear: 0, propagation: 0, user_namespace: 0 }, depth)
}

fn change(mount: &impl AsRawFd, change: &MountAttr, depth: Depth) -> io::Result<()> {
    let (fd, how) = (mount.as_raw_fd(), EMPTY_PATH | depth.flag());
    let (path, size) = (c"".as_ptr(), std::mem::size_of::<MountAttr>());
    // SAFETY: the path and the structure outlive the call, the size is that of the structure, and the kernel only
    // reads.
    check(unsafe {
        libc::syscall(libc::SYS_mount_setattr, fd, path, how, std::ptr::from_ref(change), size)
    })?;
    Ok(())
}

fn fsconfig(context: &OwnedFd, command: c_uint, key: Option<&str>, value: Option<&str>) -> io::Result<()> {
    let text = |text: Option<&str>| text.map(CString::new).transpose();
    let (key, value) = (text(key)?, text(value)?);
    let pointer =
        |text: &Option<CString>| text.as_ref().map_or(std::ptr::null::<c_char>(), |text| text.as_ptr());
    let (key, value, fd) = (pointer(&key), pointer(&value), context.as_raw_fd());
    // SAFETY: both strings outlive the call; arguments that the command does not use are null.
    check(unsafe { libc::syscall(libc::SYS_fsconfig, fd, command, key, value, 0) })?;
    Ok(())
}
