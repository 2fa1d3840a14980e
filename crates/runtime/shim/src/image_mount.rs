//! Image mounts: the layers of further images, mounted read-only with overlayfs.

use std::path::Path;

use libc::MS_PRIVATE;
use nix::mount::MsFlags;

use crate::detached_mount::{Depth, DetachedMount, flags};
use crate::error::SetupError;
use crate::paths::ContainerPaths;
use crate::prepared_mount::{self, MountpointType, PreparedMount};
use crate::{Mount, MountKind, rootfs};

/// Mounts the images of a spec in the shim's mount namespace, and returns them as detached mounts.
///
/// Unlike bind mounts, images are mounted after the shim has left the host's mount namespace, so the host never sees
/// them.
pub(crate) fn mount_images(
    paths: &ContainerPaths,
    mounts: &[Mount],
) -> Result<Vec<PreparedMount>, SetupError> {
    let mut prepared_mounts = Vec::new();
    for mount in mounts {
        let MountKind::Image { layers, subpath } = &mount.kind else { continue };
        let dir = paths.images().join(prepared_mounts.len().to_string());
        // An empty directory is added as the lowest layer: without a writable layer, overlayfs requires at least two.
        let (files, empty) = (dir.join("files"), dir.join("empty"));
        for dir in [&files, &empty] {
            std::fs::create_dir_all(dir)
                .map_err(|error| SetupError::io(format!("create directory {}", dir.display()), error))?;
        }
        let lower: Vec<&Path> = layers.iter().chain([&empty]).map(AsRef::as_ref).collect();
        rootfs::mount_overlay(&files, &lower, "", MsFlags::MS_RDONLY)?;
        let failed = |error| SetupError::io(format!("mount an image at {}", mount.target.display()), error);
        let opened = prepared_mount::open_source(&files, subpath.as_deref())?;
        let is_dir = opened.metadata().map_err(failed)?.is_dir();
        let tree = DetachedMount::of(&opened, Depth::Top).map_err(failed)?;
        tree.set_propagation(MS_PRIVATE, Depth::Top).map_err(failed)?;
        tree.set_attributes(flags::READ_ONLY, Depth::Top).map_err(failed)?;
        let mountpoint_type = if is_dir { MountpointType::Directory } else { MountpointType::File };
        prepared_mounts.push(PreparedMount { target: mount.target.clone(), mountpoint_type, tree });
    }
    Ok(prepared_mounts)
}
