//! The digest by which a client and nodes compare what they have at a path.

use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use image_reference::Digest;

/// The limits of the content that gets a digest.
const DIGEST_BYTES_MAX: u64 = 1 << 20;
const DIGEST_ENTRIES_MAX: usize = 1000;

/// Returns the digest of a file or directory, unless it is large or unreadable. Without content, it is that of no bytes.
pub fn content_digest(path: &Path) -> Option<Digest> {
    let content =
        if path.is_dir() { list_files(path)?.into_bytes() } else { read_file(path, DIGEST_BYTES_MAX)? };
    Some(Digest::of(&content))
}

fn read_file(path: &Path, bytes_max: u64) -> Option<Vec<u8>> {
    let metadata = path.metadata().ok().filter(|it| it.is_file() && it.len() <= bytes_max)?;
    let mut bytes = Vec::new();
    // The files of the kernel have no blocks, and reading them can have effects.
    if metadata.blocks() > 0 {
        File::open(path).ok()?.take(metadata.len()).read_to_end(&mut bytes).ok()?;
    }
    (bytes.len() as u64 == metadata.len()).then_some(bytes)
}

/// Returns the names of the files in a small directory of one file system. Checkouts of one project have the same.
fn list_files(root: &Path) -> Option<String> {
    let (device, mut entries_left) = (root.metadata().ok()?.dev(), DIGEST_ENTRIES_MAX);
    let (mut directories, mut lines) = (vec![root.to_owned()], Vec::new());
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).ok()? {
            entries_left = entries_left.checked_sub(1)?;
            let path = entry.ok()?.path();
            let metadata = path.symlink_metadata().ok()?;
            if !metadata.is_dir() {
                lines.push(format!("{}\0", path.strip_prefix(root).ok()?.display()));
            } else if !path.ends_with(".git") {
                directories.push((metadata.dev() == device).then_some(path)?);
            }
        }
    }
    lines.sort();
    Some(lines.concat())
}

/// Returns a value that only this file or directory of this computer has, until it boots again. Nodes run Linux.
pub fn path_identity(path: &Path) -> Option<String> {
    let (boot, metadata) =
        (fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?, path.metadata().ok()?);
    Some(Digest::of(format!("{boot} {} {}", metadata.dev(), metadata.ino()).as_bytes()).to_string())
}
