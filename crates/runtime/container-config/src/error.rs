//! Errors in container configurations.

/// An invalid configuration. Where clients match on the message, it is Docker's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The configuration is invalid in itself.
    #[error("{0}")]
    Invalid(String),
    /// The configuration conflicts with existing settings.
    #[error("{0}")]
    Conflict(String),
    /// The configuration refers to an object that does not exist.
    #[error("{0}")]
    NotFound(String),
}

impl Error {
    pub(crate) fn invalid(text: impl Into<String>) -> Error {
        Error::Invalid(text.into())
    }

    pub(crate) fn conflict(text: impl Into<String>) -> Error {
        Error::Conflict(text.into())
    }

    pub(crate) fn not_found(text: impl Into<String>) -> Error {
        Error::NotFound(text.into())
    }

    /// Returns the error message.
    pub fn message(&self) -> &str {
        match self {
            Error::Invalid(text) | Error::Conflict(text) | Error::NotFound(text) => text,
        }
    }
}
