//! The error type of the engine, and the conversion of other crates' errors.

use std::{fmt, io};

use format::error_chain;
use model::{EndCause, ErrorDetail};

/// The kind of an error, from which callers derive the HTTP status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    NotFound,
    /// The operation conflicts with the current state.
    Conflict,
    /// The request itself is invalid.
    Invalid,
    /// The desired state is already reached.
    NotModified,
    /// The operation is never allowed for this object.
    Forbidden,
    NotImplemented,
    /// The operation may succeed later, for example when a manager is reachable again.
    Unavailable,
    NoSpace,
    Internal,
}

/// An error with a message for the user. Where clients match on the message, it is Docker's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    kind: ErrorKind,
    text: String,
    start_failure: Option<EndCause>,
    detail: Option<Box<ErrorDetail>>,
}

impl Error {
    pub fn new(kind: ErrorKind, text: impl Into<String>) -> Error {
        Error { kind, text: text.into(), start_failure: None, detail: None }
    }

    pub fn not_found(text: impl Into<String>) -> Error {
        Error::new(ErrorKind::NotFound, text)
    }

    pub fn conflict(text: impl Into<String>) -> Error {
        Error::new(ErrorKind::Conflict, text)
    }

    pub fn invalid(text: impl Into<String>) -> Error {
        Error::new(ErrorKind::Invalid, text)
    }

    pub fn not_modified(text: impl Into<String>) -> Error {
        Error::new(ErrorKind::NotModified, text)
    }

    /// Creates an internal error whose message includes all causes.
    pub fn internal(error: &dyn std::error::Error) -> Error {
        Error::new(ErrorKind::Internal, error_chain(error))
    }

    /// Prepends the operation that failed to the message.
    pub fn context(self, operation: impl fmt::Display) -> Error {
        Error { text: format!("{operation}: {}", self.text), ..self }
    }

    pub(crate) fn with_start_failure(self, cause: EndCause) -> Error {
        Error { start_failure: Some(cause), ..self }
    }

    pub(crate) fn with_detail(self, detail: ErrorDetail) -> Error {
        Error { detail: Some(Box::new(detail)), ..self }
    }

    /// Returns what else is known about a failed start.
    pub fn detail(&self) -> Option<&ErrorDetail> {
        self.detail.as_deref()
    }

    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the cause for which a container could not be created or started, if it is one of the known ones.
    pub fn start_failure(&self) -> Option<EndCause> {
        self.start_failure
    }

    pub fn message(&self) -> &str {
        &self.text
    }
}

impl From<container_config::Error> for Error {
    fn from(error: container_config::Error) -> Error {
        let kind = match &error {
            container_config::Error::Invalid(_) => ErrorKind::Invalid,
            container_config::Error::Conflict(_) => ErrorKind::Conflict,
            container_config::Error::NotFound(_) => ErrorKind::NotFound,
        };
        Error::new(kind, error.message())
    }
}

impl From<container::Error> for Error {
    fn from(error: container::Error) -> Error {
        let kind = match &error {
            container::Error::NotFound { .. } => ErrorKind::NotFound,
            container::Error::InvalidSpec { .. } | container::Error::BindSource { .. } => ErrorKind::Invalid,
            container::Error::NotRunning { .. }
            | container::Error::Running { .. }
            | container::Error::Unreadable { .. } => ErrorKind::Conflict,
            container::Error::Io { source, .. } if is_no_space(source) => ErrorKind::NoSpace,
            _ => ErrorKind::Internal,
        };
        let start_failure = match &error {
            container::Error::BindSource { .. } => Some(EndCause::MissingBindSource),
            container::Error::Command { .. } => Some(EndCause::NotExecutable),
            container::Error::User { .. } => Some(EndCause::UnknownUser),
            _ => None,
        };
        let detail = match &error {
            container::Error::BindSource { path } => Some(ErrorDetail::MissingBindSource {
                path: path.display().to_string(),
                is_target_file: false,
            }),
            container::Error::Command { code, defect, .. } => {
                Some(crate::error_detail::of_program(*code, defect.clone()))
            }
            container::Error::LogCollector { .. } => Some(ErrorDetail::LogCollectorUnreachable),
            _ => None,
        };
        Error { kind, text: error_chain(&error), start_failure, detail: detail.map(Box::new) }
    }
}

impl From<volume::Error> for Error {
    fn from(error: volume::Error) -> Error {
        let kind = match &error {
            volume::Error::NotFound { .. }
            | volume::Error::OtherCopy { .. }
            | volume::Error::InactivePathMissing { .. }
            | volume::Error::UnknownDriver { .. } => ErrorKind::NotFound,
            volume::Error::InvalidName { .. } | volume::Error::InvalidOption { .. } => ErrorKind::Invalid,
            volume::Error::InUse { .. }
            | volume::Error::NotEmpty { .. }
            | volume::Error::Changed { .. }
            | volume::Error::HasMount { .. }
            | volume::Error::MountInHostPath { .. }
            | volume::Error::PathInUse { .. }
            | volume::Error::BoundCopyMissing { .. }
            | volume::Error::OptionsInUse { .. }
            | volume::Error::OptionsHideFiles { .. }
            | volume::Error::FileConflicts { .. }
            | volume::Error::Importing { .. }
            | volume::Error::RoundRefused { .. }
            | volume::Error::ImportConflict { .. } => ErrorKind::Conflict,
            volume::Error::File { source, .. } if is_no_space(source) => ErrorKind::NoSpace,
            volume::Error::NoSpaceForCopy { .. } => ErrorKind::NoSpace,
            volume::Error::Mount { .. }
            | volume::Error::CopyInterrupted { .. }
            | volume::Error::Content { .. }
            | volume::Error::PartialImport { .. }
            | volume::Error::Unreadable { .. }
            | volume::Error::File { .. } => ErrorKind::Internal,
        };
        Error::new(kind, error_chain(&error))
    }
}

impl From<network::Error> for Error {
    fn from(error: network::Error) -> Error {
        let kind = match &error {
            network::Error::AddressInUse { .. } | network::Error::InterfaceExists { .. } => {
                ErrorKind::Forbidden
            }
            network::Error::AddressOutOfSubnet { .. } | network::Error::UdpOverIpv6 { .. } => {
                ErrorKind::Invalid
            }
            _ => return Error::internal(&error),
        };
        Error::new(kind, error_chain(&error))
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        let kind = if is_no_space(&error) { ErrorKind::NoSpace } else { ErrorKind::Internal };
        Error::new(kind, error_chain(&error))
    }
}

fn is_no_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_causes_are_printed_once() {
        let cause = std::io::Error::other("disk full");
        let error = network::Error::File { action: "write", path: "/run/x".into(), source: cause };

        let text = Error::from(error).message().to_owned();

        assert!(text.ends_with("disk full") && text.matches("disk full").count() == 1, "{text}");
    }
}
