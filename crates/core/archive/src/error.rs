//! The error type of packing, unpacking and copying.

use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;

/// An error of packing, unpacking or copying a tree.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{}: no such file or directory", .path.display())]
    NotFound {
        /// Relative to the root.
        path: PathBuf,
    },
    #[error("{}: not a directory", .path.display())]
    NotADirectory {
        /// Relative to the root.
        path: PathBuf,
    },
    /// A directory would replace a file, or a file a directory.
    #[error("cannot overwrite {} {:?} with {} {entry:?}", if *.is_directory { "directory" } else { "non-directory" },
        .path.display().to_string(), if *.is_directory { "non-directory" } else { "directory" })]
    Overwrite {
        /// The existing file or directory.
        path: PathBuf,
        /// The path of the archive's entry.
        entry: String,
        /// Whether the existing one is a directory.
        is_directory: bool,
    },
    #[error("refused archive entry {entry:?}: {reason}")]
    InvalidEntry {
        /// The path of the archive's entry.
        entry: String,
        reason: &'static str,
    },
    #[error("{}: nested deeper than {depth_max} directories", .path.display())]
    TooDeep { path: PathBuf, depth_max: usize },
    #[error("read the archive")]
    Read(#[source] io::Error),
    #[error("write the archive")]
    Write(#[source] io::Error),
    #[error("{action} {}", .path.display())]
    File {
        /// The operation that failed, such as `open`.
        action: &'static str,
        /// Relative to the root.
        path: PathBuf,
        source: io::Error,
    },
}

impl Error {
    /// Returns a function that adds the operation and the path to an `errno`, for `map_err`.
    pub(crate) fn from_errno(action: &'static str, path: &Path) -> impl Fn(Errno) -> Self + use<> {
        let path = path.to_owned();
        move |errno| {
            let path = path.clone();
            match errno {
                Errno::ENOENT => Self::NotFound { path },
                Errno::ENOTDIR => Self::NotADirectory { path },
                errno => Self::File { action, path, source: errno.into() },
            }
        }
    }

    pub(crate) fn from_io(action: &'static str, path: &Path) -> impl Fn(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { action, path: path.clone(), source }
    }

    pub(crate) fn invalid_entry(entry: &[u8], reason: &'static str) -> Self {
        const SHOWN_BYTES_MAX: usize = 256;
        let excerpt = &entry[..entry.len().min(SHOWN_BYTES_MAX)];
        Self::InvalidEntry { entry: String::from_utf8_lossy(excerpt).into_owned(), reason }
    }
}
