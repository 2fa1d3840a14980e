//! Errors of networks, with the kind that decides the HTTP status.

/// The kind of an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    NotFound,
    Conflict,
    Invalid,
    /// The present state does not allow the request.
    Forbidden,
    NotImplemented,
    /// An unexpected failure.
    Internal,
}

/// An error with a message for the user; the wording is Docker's where clients depend on it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request was refused or failed.
    #[error("{text}")]
    Refused { kind: ErrorKind, text: String },
    /// The network cannot be removed, as containers are connected to it.
    #[error("network {network} has active endpoints")]
    InUse {
        /// The name of the network.
        network: String,
        /// The ids of the containers.
        containers: Vec<String>,
    },
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, text: impl Into<String>) -> Error {
        Error::Refused { kind, text: text.into() }
    }

    pub(crate) fn invalid(text: impl Into<String>) -> Error {
        Error::new(ErrorKind::Invalid, text)
    }

    pub(crate) fn unsupported(text: impl Into<String>) -> Error {
        Error::new(ErrorKind::NotImplemented, text)
    }

    /// Creates an internal error whose message contains all causes.
    pub(crate) fn internal(action: &str, error: &dyn std::error::Error) -> Error {
        Error::new(ErrorKind::Internal, format!("{action}: {}", format::error_chain(error)))
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Refused { kind, .. } => *kind,
            Error::InUse { .. } => ErrorKind::Forbidden,
        }
    }
}

impl From<network::Error> for Error {
    fn from(error: network::Error) -> Error {
        let kind = match &error {
            network::Error::LinkExists { .. } => ErrorKind::Forbidden,
            network::Error::UnknownParentLink { .. } => ErrorKind::Invalid,
            _ => return Error::internal("set up the network", &error),
        };
        Error::new(kind, error.to_string())
    }
}
