//! Errors for the user.

use consensus::{ProposeError, UpdateError};
use model::Invalid;
use store::Conflict;

/// The kind of an [`Error`], which the API converts into a status code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    NotFound,
    /// The request is invalid.
    Invalid,
    /// The state of the cluster does not allow the operation.
    FailedPrecondition,
    /// The operation is never allowed.
    PermissionDenied,
    AlreadyExists,
    /// The feature is not supported.
    Unimplemented,
    /// The object was changed concurrently.
    OutOfSequence,
    /// The cluster does not accept changes at the moment.
    Unavailable,
}

/// An error returned when an operation is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub kind: ErrorKind,
    pub message: String,
}

impl Error {
    /// Creates an error with this message.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    /// Creates the error for an object that does not exist.
    pub fn not_found(kind: &str, name: &str) -> Self {
        Self::new(ErrorKind::NotFound, format!("{kind} {name} not found"))
    }

    /// Names the service that the error concerns, unless the message starts with it.
    pub fn of_service(self, name: &str) -> Self {
        let subject = format!("service {name}");
        if self.message.strip_prefix(&subject).is_some_and(|rest| rest.starts_with([':', ' '])) {
            return self;
        }
        Self::new(self.kind, format!("{subject}: {}", self.message))
    }
}

impl From<Invalid> for Error {
    fn from(invalid: Invalid) -> Self {
        Self::new(ErrorKind::Invalid, invalid.to_string())
    }
}

impl From<safety::Error> for Error {
    fn from(error: safety::Error) -> Self {
        let kind = match error {
            safety::Error::Invalid(_) => ErrorKind::Invalid,
            safety::Error::NoSuchVolume(_) => ErrorKind::NotFound,
            safety::Error::Refused(_) => ErrorKind::FailedPrecondition,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<authorization::Denied> for Error {
    fn from(denied: authorization::Denied) -> Self {
        Self::new(ErrorKind::PermissionDenied, denied.to_string())
    }
}

impl From<Conflict> for Error {
    fn from(conflict: Conflict) -> Self {
        let kind = match &conflict {
            Conflict::Stale { .. } | Conflict::Missing(_) => ErrorKind::OutOfSequence,
            Conflict::NameTaken { .. } | Conflict::AlreadyExists(_) => ErrorKind::AlreadyExists,
        };
        Self::new(kind, conflict.to_string())
    }
}

impl From<UpdateError> for Error {
    fn from(error: UpdateError) -> Self {
        match error {
            UpdateError::Conflict(conflict) => conflict.into(),
            UpdateError::Propose(ProposeError::TooLarge { size, limit }) => Self::new(
                ErrorKind::Invalid,
                format!(
                    "the changes take {size} bytes, and may take {limit}: change fewer objects at a time"
                ),
            ),
            UpdateError::Propose(_)
            | UpdateError::Read(_)
            | UpdateError::AwaitsMigration(_)
            | UpdateError::Outcome(_) => Self::new(ErrorKind::Unavailable, error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_is_named_once() {
        for (message, expected) in [
            ("no port", "service web: no port"),
            ("service web: no port", "service web: no port"),
            ("service web has no port", "service web has no port"),
            ("service web2 has the port", "service web: service web2 has the port"),
        ] {
            assert_eq!(Error::new(ErrorKind::Invalid, message).of_service("web").message, expected);
        }
    }
}
