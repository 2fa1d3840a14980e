//! The disk space for copies of volumes.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use engine_json::import::DiskSpace;

use crate::Error;

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct DiskUsage {
    pub bytes: u64,
    pub inodes: u64,
}

impl DiskUsage {
    /// Measures the content of a directory like `du`, since a copy keeps holes and hard links.
    pub fn measure(directory: &Path) -> Result<Self, Error> {
        let (mut usage, mut pending, mut linked) =
            (Self::default(), vec![directory.to_owned()], BTreeSet::new());
        while let Some(directory) = pending.pop() {
            let failed = Error::file("measure", &directory);
            for entry in unless_removed(fs::read_dir(&directory)).map_err(&failed)?.into_iter().flatten() {
                let file = entry.and_then(|entry| Ok((entry.path(), entry.metadata()?)));
                let Some((path, file)) = unless_removed(file).map_err(&failed)? else { continue };
                if file.is_dir() {
                    pending.push(path);
                } else if file.nlink() > 1 && !linked.insert((file.dev(), file.ino())) {
                    continue;
                }
                usage.add(Self { bytes: file.blocks() * BLOCK_BYTES, inodes: 1 });
            }
        }
        Ok(usage)
    }

    pub fn add(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.inodes += other.inodes;
    }

    pub fn saturating_sub(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_sub(other.bytes),
            inodes: self.inodes.saturating_sub(other.inodes),
        }
    }

    /// Compares this usage with the free space in a directory. A node with disk pressure would start no task.
    pub fn space_in(self, directory: &Path) -> Result<DiskSpace, Error> {
        let (bytes, inodes) = disk_space::headroom(directory).map_err(Error::file("measure", directory))?;
        Ok(DiskSpace {
            directory: directory.display().to_string(),
            needed_bytes: self.bytes,
            available_bytes: bytes.free,
            needed_inodes: if inodes.total == 0 { 0 } else { self.inodes },
            available_inodes: inodes.free,
        })
    }
}

/// Containers change a volume while it is measured.
fn unless_removed<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        result => result.map(Some),
    }
}
