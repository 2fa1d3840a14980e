//! Detects writes to a directory from the metadata of its files.

use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

/// A summary of paths, sizes and modification times. Owners and modes are left out, since many entrypoints set them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    entries: u64,
    /// The sum of the hashes of the entries, which does not depend on their order.
    hash: u64,
}

impl Fingerprint {
    pub(crate) fn of(root: &Path) -> io::Result<Self> {
        Self::read(root, u64::MAX)
    }

    /// Returns `true` if a directory has other files, or cannot be read. The cost does not grow with what was added.
    pub(crate) fn has_new_data(self, root: &Path) -> bool {
        !Self::read(root, self.entries).is_ok_and(|current| current == self || current.entries == 0)
    }

    fn read(root: &Path, entries_max: u64) -> io::Result<Self> {
        let (mut sum, mut pending) = (Self::default(), vec![PathBuf::new()]);
        while let Some(dir) = pending.pop() {
            for entry in fs::read_dir(root.join(&dir))? {
                let entry = entry?;
                let (path, status) = (dir.join(entry.file_name()), entry.metadata()?);
                let mut bytes = path.as_os_str().as_bytes().to_vec();
                if status.is_dir() {
                    pending.push(path);
                } else {
                    bytes.extend(status.len().to_le_bytes());
                    bytes.extend(status.mtime().to_le_bytes());
                    bytes.extend(status.mtime_nsec().to_le_bytes());
                }
                sum = Self { entries: sum.entries + 1, hash: sum.hash.wrapping_add(fnv1a(&bytes)) };
                if sum.entries > entries_max {
                    return Ok(sum);
                }
            }
        }
        Ok(sum)
    }
}

/// The hash is stored, and that of the standard library may change between releases.
fn fnv1a(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}
