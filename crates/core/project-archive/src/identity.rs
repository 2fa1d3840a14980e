//! The value by which a client recognizes its own checkout on a node.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use image_reference::Digest;

/// Returns a value that only this file or directory of this computer has, until it boots again. Nodes run Linux.
pub fn path_identity(path: &Path) -> Option<String> {
    let (boot, metadata) =
        (fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?, path.metadata().ok()?);
    Some(Digest::of(format!("{boot} {} {}", metadata.dev(), metadata.ino()).as_bytes()).to_string())
}
