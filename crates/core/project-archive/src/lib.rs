//! The tar format in which a file or directory of a project is sent to the cluster.
//!
//! [`tree`] lists the files of a source. [`Source`] converts a [`Tree`] to an archive that depends on neither times nor, except
//! for private files, owners, and [`Packed::reader`] streams its bytes. An archive is one layer, or a *base* and a layer with the
//! differences from it. [`list()`] validates such bytes. [`compare`] decides which files of an archive are delivered to a project
//! volume. The crate holds no content in memory, and stores nothing.

mod comparison;
mod difference;
mod header;
mod identity;
mod list;
mod metadata;
mod pack;
mod stream;
#[cfg(test)]
mod tests;
pub mod tree;
mod unpacked;

use std::io;
use std::path::PathBuf;

pub use comparison::{
    VolumeEntry, VolumeFiles, compare, has_same_mode, is_as_delivered, is_original, next_manifest,
};
pub use identity::path_identity;
pub use list::{list, list_over};
pub use pack::{Packed, Source, pack};
pub use stream::TarStream;
pub use tree::{Entry, Tree};
pub use unpacked::Unpacked;

/// The name of the file in the project volume of a file.
pub const FILE_NAME: &str = "file";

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
    Read(#[source] io::Error),
    #[error("read {}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{} has changed during the deployment: deploy again", .0.display())]
    Changed(PathBuf),
}

/// Recovers the errors of a [`TarStream`].
impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(Self::Read)
    }
}
