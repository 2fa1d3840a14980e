//! Errors of the replacement of a binary.

use std::io;
use std::path::Path;

/// The reason why a binary was not staged or installed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the daemon has --remote-upgrade=false")]
    Disabled,
    #[error("another upgrade of this node is in progress")]
    Busy,
    /// The file cannot be the daemon of this host.
    #[error("{0}")]
    Unsuitable(String),
    #[error("the binary is not staged: the daemon has restarted, or has received another one")]
    NotStaged,
    #[error("{operation}: {cause}")]
    Io { operation: String, cause: io::Error },
}

impl Error {
    /// Returns a function that adds an operation and its file to an error.
    pub(crate) fn file(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let operation = format!("{verb} {}", path.display());
        |cause| Self::Io { operation, cause }
    }
}
