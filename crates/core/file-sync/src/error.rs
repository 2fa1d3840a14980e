//! The error type of transfers.

use std::io;
use std::path::{Path, PathBuf};

/// An error of a transfer. Paths are relative to the transferred directory.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("transfer files")]
    Connection(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the connection was closed during the transfer of files")]
    Closed,
    /// The error that the other end has reported.
    #[error("{0}")]
    Peer(String),
    #[error("unexpected packet in the transfer of files")]
    UnexpectedPacket,
    #[error("refused the entry {path:?}: {reason}")]
    InvalidEntry { path: PathBuf, reason: &'static str },
    #[error("the directory has more than {limit} {unit}: leave some out, for example with .dockerignore")]
    Limit { limit: usize, unit: &'static str },
    #[error("{path:?} is larger than {bytes_max} bytes")]
    TooLarge { path: PathBuf, bytes_max: u64 },
    #[error(
        "{path:?} arrived incomplete: check that it is readable, and does not change during the transfer"
    )]
    Incomplete { path: PathBuf },
    #[error("cannot replace the directory {path:?} with a file: remove it, or choose another destination")]
    Overwrite { path: PathBuf },
    #[error("{action} {path:?}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
}

impl Error {
    /// Returns a function that adds the operation and the path to an error, for `map_err`.
    pub(crate) fn file<E: Into<io::Error>>(action: &'static str, path: &Path) -> impl Fn(E) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source: source.into() }
    }
}
