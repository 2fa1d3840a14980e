//! Renaming between two mounts of one file system.
//!
//! `rename(2)` refuses that with `EXDEV`, and dockerd mounts its data root onto itself. A non-recursive bind mount of the
//! common ancestor shows both directories in one mount. It exists only in the mount namespace of a short-lived thread.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io, thread};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

/// Renames a file. Fails with [`io::ErrorKind::CrossesDevices`] if it has to be copied.
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {}
        result => return result,
    }
    let rename = || {
        let (from, to) = mount_common_ancestor(from, to).ok_or(io::ErrorKind::CrossesDevices)?;
        fs::rename(from, to)
    };
    thread::scope(|scope| {
        let thread = thread::Builder::new().spawn_scoped(scope, rename)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Returns `true` if files can be renamed between two directories. Changes nothing.
pub(crate) fn is_possible(from: &Path, to: &Path) -> bool {
    let (device, missing) = (|dir| inode(dir).map(|(device, _)| device), crate::name::random_name());
    // The kernel compares the mounts before it looks for the file.
    device(from) == device(to)
        && rename(&from.join(&missing), &to.join(&missing))
            .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Moves this thread into a new mount namespace, and returns both paths within one mount.
fn mount_common_ancestor(from: &Path, to: &Path) -> Option<(PathBuf, PathBuf)> {
    const NONE: Option<&Path> = None;
    let (source, target) = (from.parent()?.canonicalize().ok()?, to.parent()?.canonicalize().ok()?);
    let (source_inode, target_inode) = (inode(&source)?, inode(&target)?);
    let ancestor = source.ancestors().find(|ancestor| target.starts_with(ancestor))?;
    unshare(CloneFlags::CLONE_NEWNS).ok()?;
    mount(NONE, Path::new("/"), NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE).ok()?;
    // Not onto the ancestor itself: paths would not lead into a mount on `/`.
    mount(Some(ancestor), target.as_path(), NONE, MsFlags::MS_BIND, NONE).ok()?;
    let translate = |dir: &Path, expected, file: &Path| {
        let dir = target.join(dir.strip_prefix(ancestor).ok()?);
        // A mount may cover another directory of the same name.
        (inode(&dir)? == expected).then_some(dir.join(file.file_name()?))
    };
    translate(&source, source_inode, from).zip(translate(&target, target_inode, to))
}

fn inode(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).ok().map(|found| (found.dev(), found.ino()))
}
