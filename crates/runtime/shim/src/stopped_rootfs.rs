//! Access to the root file system of a stopped container.

use std::fs::File;
use std::path::Path;

use nix::mount::{MsFlags, mount};

use crate::error::SetupError;
use crate::kernel::open_in_root;
use crate::paths::LaunchConfig;
use crate::{MountKind, image_mount, mounts, prepared_mount, rootfs};

/// Mounts the root file system of a stopped container with its bind mounts and inline files, and calls `visit` with
/// it.
///
/// Must be called on a thread that exits afterwards: it leaves the host's mount namespace for good, and the kernel
/// unmounts everything when it exits. The same writable layer must not be mounted elsewhere at the same time.
pub fn with_stopped_rootfs<T>(
    launch: &LaunchConfig,
    visit: impl FnOnce(&File) -> T,
) -> Result<T, SetupError> {
    let spec = &launch.spec;
    // A tmpfs is empty while the container is stopped, and would only hide the layer below it.
    let bind_mounts = spec.mounts.iter().filter(|mount| matches!(mount.kind, MountKind::Bind { .. }));
    let mut prepared_mounts = prepared_mount::prepare_mounts(bind_mounts)?;
    rootfs::unshare_mounts()?;
    rootfs::mount_scratch(&launch.paths, spec)?;
    image_mount::mount_images(&launch.paths, spec, &mut prepared_mounts)?;
    let rootfs = rootfs::mount_root(&launch.paths, &spec.layers)?;
    let files = rootfs::write_files(&launch.paths, spec)?;
    prepared_mounts.extend(prepared_mount::prepare_files(spec, &files)?);
    prepared_mounts.retain(|prepared| !mounts::is_late(&prepared.target));
    prepared_mount::sort(&mut prepared_mounts);
    mounts::attach_all(&rootfs, &prepared_mounts)?;
    if spec.read_only {
        let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
        mount(None::<&str>, &launch.paths.rootfs(), None::<&str>, flags, None::<&str>)
            .map_err(|errno| SetupError::syscall("make the root file system read-only", errno))?;
    }
    let root_dir = open_in_root(&rootfs, Path::new("."), libc::O_RDONLY | libc::O_DIRECTORY)
        .map_err(|error| SetupError::io("open the root directory", error))?;
    Ok(visit(&root_dir))
}
