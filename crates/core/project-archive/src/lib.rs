//! The tar format in which a file or directory of a project is sent to the cluster.
//!
//! [`pack`] converts a [`Tree`] to bytes that depend only on a salt, names, content and executable bits. [`list`] validates such
//! bytes. [`compare`] decides which files of an archive are delivered to a project volume. The crate reads no files and stores
//! nothing.

mod comparison;
mod git_status;
mod list;
mod pack;
#[cfg(test)]
mod tests;

pub use comparison::{VolumeEntry, VolumeFiles, compare, next_manifest};
pub use list::list;
pub use pack::{Entry, Packed, Tree, pack, pack_with_git_status};

/// The maximum size of all files of an archive.
pub const BYTES_MAX: u64 = 100_000_000;
/// The maximum number of files, directories and links of an archive.
pub const ENTRIES_MAX: usize = 50_000;
/// The maximum size of an archive with its headers and padding.
pub const TAR_BYTES_MAX: usize = BYTES_MAX as usize + ENTRIES_MAX * 2048;

/// The reason why files are no valid archive.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the files have more than {} MB: build an image with them; for data, use `drover volume import` or `x-ship: false`", BYTES_MAX / 1_000_000)]
    TooLarge,
    #[error(
        "there are more than {ENTRIES_MAX} files: build an image with them; for data, use `drover volume import` or `x-ship: false`"
    )]
    TooManyEntries,
    #[error("the entry {0:?} has an invalid path, type, owner or mode")]
    InvalidEntry(String),
    #[error("the archive has no entry")]
    Empty,
    #[error("read the archive")]
    Read(#[from] std::io::Error),
}
