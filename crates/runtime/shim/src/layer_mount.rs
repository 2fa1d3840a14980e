//! Read-only access to the files of an image, without a container.

use std::fs::File;
use std::io;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};

use nix::mount::MsFlags;

use crate::rootfs;

/// Mounts layers, topmost first, and returns their root directory. `empty` is an empty directory. Blocks.
///
/// The mount is in no namespace, and ends when the last of its files is closed.
pub fn open_layers(layers: &[PathBuf], empty: &Path) -> io::Result<File> {
    let open = || {
        rootfs::unshare_mounts().map_err(io::Error::other)?;
        // Without a writable layer, overlayfs requires at least two.
        let lower: Vec<&Path> = layers.iter().map(AsRef::as_ref).chain([empty]).collect();
        let flags = MsFlags::MS_RDONLY | MsFlags::MS_NODEV;
        rootfs::mount_overlay(empty, &lower, "", flags).map_err(io::Error::other)?;
        File::open(empty)
    };
    // The thread leaves the host's mount namespace for good.
    std::thread::scope(|scope| scope.spawn(open).join()).unwrap_or_else(|panic| resume_unwind(panic))
}
