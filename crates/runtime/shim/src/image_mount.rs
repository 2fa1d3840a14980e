//! Image mounts: the layers of further images, mounted read-only with overlayfs.

use std::cmp::Reverse;
use std::fs::File;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use libc::MS_PRIVATE;
use nix::mount::MsFlags;

use crate::detached_mount::{Depth, DetachedMount, flags};
use crate::error::SetupError;
use crate::paths::ContainerPaths;
use crate::prepared_mount::{self, MountpointType, PreparedMount};
use crate::{Mount, MountKind, Spec, rootfs};

/// Mounts the images of a spec in the shim's mount namespace, and adds them to its other detached mounts.
///
/// Unlike bind mounts, images are mounted after the shim has left the host's mount namespace, so the host never sees
/// them.
pub(crate) fn mount_images(
    paths: &ContainerPaths,
    spec: &Spec,
    prepared_mounts: &mut Vec<PreparedMount>,
) -> Result<(), SetupError> {
    // Inner mounts come first, since outer ones need the types of their mount points.
    let mut mounts: Vec<&Mount> = spec.mounts.iter().collect();
    mounts.sort_by_key(|mount| Reverse(mount.target.components().count()));
    for mount in mounts {
        let MountKind::Image { layers, subpath } = &mount.kind else { continue };
        let dir = paths.images().join(prepared_mounts.len().to_string());
        // The lowest layer is added even if it is empty: without a writable layer, overlayfs requires at least two.
        let (files, mountpoints) = (dir.join("files"), dir.join("mountpoints"));
        let top = dir.join("top");
        for dir in [&files, &mountpoints, &top] {
            std::fs::create_dir_all(dir)
                .map_err(|error| SetupError::io(format!("create directory {}", dir.display()), error))?;
        }
        let mut lower: Vec<&Path> = layers.iter().chain([&mountpoints]).map(AsRef::as_ref).collect();
        let source = subpath.as_deref().unwrap_or(Path::new(""));
        // A missing subpath must not become an empty directory.
        if layers.iter().any(|layer| layer.join(source).is_dir()) {
            let targets = prepared_mounts.iter().map(|other| (&other.target, other.mountpoint_type));
            let inline_files = spec.files.iter().map(|file| (&file.target, MountpointType::File));
            for (target, mountpoint_type) in
                targets.chain(inline_files).filter(|(target, _)| **target != mount.target)
            {
                if let Ok(inner) = target.strip_prefix(&mount.target) {
                    let path = source.join(inner);
                    let is_removed = has_whiteout(layers, &path);
                    if is_removed && lower[0] != top {
                        lower.insert(0, &top);
                    }
                    let layer = if is_removed { &top } else { &mountpoints };
                    create_mountpoint(layer, &Path::new("/").join(path), mountpoint_type)?;
                }
            }
        }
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
    Ok(())
}

/// Returns `true` if the image has removed a path, which would also hide a mount point in the lowest layer.
fn has_whiteout(layers: &[PathBuf], path: &Path) -> bool {
    let topmost = |path: &Path| layers.iter().find_map(|layer| layer.join(path).symlink_metadata().ok());
    path.ancestors().filter_map(topmost).any(|metadata| metadata.file_type().is_char_device())
}

/// Creates the mount point of a nested mount in an added layer. In the lowest one, the files of the image hide it.
fn create_mountpoint(layer: &Path, path: &Path, mountpoint_type: MountpointType) -> Result<(), SetupError> {
    let root =
        File::open(layer).map_err(|error| SetupError::io(format!("open {}", layer.display()), error))?;
    match mountpoint_type {
        MountpointType::Directory => rootfs::make_dir(&root, path).map(drop),
        MountpointType::File => rootfs::make_file(&root, path).map(drop),
    }
}
