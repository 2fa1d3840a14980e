//! The error of netlink requests.

use std::io;

/// A request that the kernel refused.
#[derive(Debug, thiserror::Error)]
#[error("{action}")]
pub struct Error {
    /// The action that failed and its target.
    pub action: String,
    pub source: io::Error,
}

impl Error {
    /// Returns the conversion of an error of this action.
    pub fn during(action: impl Into<String>) -> impl FnOnce(io::Error) -> Error {
        let action = action.into();
        move |source| Error { action, source }
    }
}
