//! The lock that a shim holds while it runs: a POSIX record lock on the file of its standard error.
//!
//! The lock shows that a container has a shim even if the shim does not answer, and prevents that a shim starts while
//! its container is being removed. The kernel releases it when the shim exits; child processes do not inherit it.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsFd;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};

use crate::paths::ContainerPaths;

/// Tries to lock an open file; returns `false` if another process has locked it.
pub(crate) fn try_lock_file(file: impl AsFd) -> io::Result<bool> {
    match fcntl(file, FcntlArg::F_SETLK(&whole_file())) {
        Ok(_) => Ok(true),
        Err(Errno::EACCES | Errno::EAGAIN) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}

/// The result of [`try_lock_shim`].
#[derive(Debug)]
pub enum ShimLock {
    /// No shim runs, and none can start until this file is closed. `None` if the container never had one.
    Acquired(Option<File>),
    /// A shim with this PID runs.
    HeldBy(i32),
}

/// Locks a container against the start of a shim, unless one is running.
pub fn try_lock_shim(paths: &ContainerPaths) -> io::Result<ShimLock> {
    let file = match OpenOptions::new().write(true).open(paths.shim_stderr()) {
        Ok(file) => file,
        // The file is created before the first shim is started.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(ShimLock::Acquired(None)),
        Err(error) => return Err(error),
    };
    loop {
        if try_lock_file(&file)? {
            return Ok(ShimLock::Acquired(Some(file)));
        }
        let mut found = whole_file();
        fcntl(&file, FcntlArg::F_GETLK(&mut found))?;
        if libc::c_int::from(found.l_type) != libc::F_UNLCK {
            return Ok(ShimLock::HeldBy(found.l_pid));
        }
    }
}

fn whole_file() -> libc::flock {
    libc::flock {
        l_type: libc::F_WRLCK as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    }
}
