//! Path resolution that cannot leave a directory.
//!
//! With `RESOLVE_IN_ROOT` and `RESOLVE_BENEATH`, `openat2(2)` fails with `EAGAIN` if the path contains `..`, also in the
//! target of a symbolic link, and anything on the host is renamed or mounted during the call. On a host that starts
//! containers this is common, so every confined path is opened with [`openat2`] of this module.
//! [`reopen_regular`] opens what was found only if it is a regular file.

use std::fs::File;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use nix::NixPath;
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, open};
use nix::sys::stat::{Mode, SFlag, fstat};

/// A directory in which every attempt fails is treated as an attack.
const ATTEMPTS_MAX: usize = 1000;

/// Calls `openat2(2)` until no rename or mount interferes.
pub fn openat2<P: NixPath + ?Sized>(directory: impl AsFd, path: &P, how: OpenHow) -> nix::Result<OwnedFd> {
    for _ in 0..ATTEMPTS_MAX {
        match nix::fcntl::openat2(directory.as_fd(), path, how) {
            Err(Errno::EAGAIN | Errno::EINTR) => {}
            result => return result,
        }
    }
    Err(Errno::EAGAIN)
}

/// Opens a file that was found with `O_PATH`; returns `None` if it is not a regular file.
///
/// Images and containers can have device nodes anywhere. Opening some devices has effects, and the device rules of a
/// container do not apply to the process that looks at its files.
pub fn reopen_regular(found: impl AsFd, flags: OFlag) -> nix::Result<Option<File>> {
    if SFlag::from_bits_truncate(fstat(&found)?.st_mode) & SFlag::S_IFMT != SFlag::S_IFREG {
        return Ok(None);
    }
    let path = format!("/proc/self/fd/{}", found.as_fd().as_raw_fd());
    // Without `O_NONBLOCK`, the holder of a lease could delay the call.
    Ok(Some(open(path.as_str(), flags | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC, Mode::empty())?.into()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::sync::atomic::{AtomicBool, Ordering};

    use nix::fcntl::ResolveFlag;

    use super::*;

    fn confined() -> OpenHow {
        OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(ResolveFlag::RESOLVE_IN_ROOT)
    }

    #[test]
    fn renames_elsewhere_do_not_fail_the_resolution() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("sub")).unwrap();
        fs::write(dir.path().join("a"), "").unwrap();
        let root = File::open(dir.path()).unwrap();
        let done = AtomicBool::new(false);

        let failures = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    fs::rename(dir.path().join("a"), dir.path().join("b")).unwrap();
                    fs::rename(dir.path().join("b"), dir.path().join("a")).unwrap();
                }
            });
            let failures =
                (0..20_000).filter(|_| openat2(&root, "sub/../sub/..", confined()).is_err()).count();
            done.store(true, Ordering::Relaxed);
            failures
        });

        assert_eq!(failures, 0);
    }

    #[test]
    fn other_errors_are_returned_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let root = File::open(dir.path()).unwrap();
        assert_eq!(openat2(&root, "missing", confined()).unwrap_err(), Errno::ENOENT);
    }

    #[test]
    fn only_regular_files_are_opened() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("file"), "text").unwrap();
        // Opening a pipe without a reader for writing would fail.
        nix::unistd::mkfifo(&dir.path().join("pipe"), Mode::S_IRWXU).unwrap();
        let root = File::open(dir.path()).unwrap();
        let reopen = |name, flags| reopen_regular(openat2(&root, name, confined()).unwrap(), flags).unwrap();

        assert_eq!(std::io::read_to_string(reopen("file", OFlag::O_RDONLY).unwrap()).unwrap(), "text");
        assert!(reopen("pipe", OFlag::O_WRONLY).is_none());
    }
}
