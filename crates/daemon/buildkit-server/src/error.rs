//! Errors of builds and of the other calls.

use tonic::{Code, Status};

/// Limit for the message of a status, which is a header.
const STATUS_BYTES_MAX: usize = 2048;

/// An error of a request.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("invalid value {value:?} for {name}: {reason}")]
    Invalid { name: String, value: String, reason: String },
    #[error("{feature} is not supported: {remedy}")]
    Unsupported { feature: String, remedy: &'static str },
    #[error("the network of the host needs the permission of the client: add --allow network.host")]
    HostNetwork,
    #[error(transparent)]
    Refused(#[from] builder::Refusal),
    #[error("this user has no {kind} {id:?}: all connections of a build must reach the same daemon")]
    NotFound { kind: &'static str, id: String },
    #[error("the {kind} {id:?} exists already: choose a random id")]
    Duplicate { kind: &'static str, id: String },
    #[error("{0} needs a session: open one with POST /session, and name it in the request")]
    NoSession(&'static str),
    /// A call of the session has failed, or the client has ended the build with an error.
    #[error("{message}")]
    Client { code: Code, message: String },
    #[error("the connection of the session failed")]
    Connection(#[from] hyper::Error),
    #[error(transparent)]
    Transfer(#[from] file_sync::Error),
    #[error(transparent)]
    Archive(#[from] archive::Error),
    #[error(transparent)]
    Build(Box<builder::Error>),
    #[error(transparent)]
    Image(Box<image::Error>),
    #[error("the build ended unexpectedly")]
    Task(#[from] tokio::task::JoinError),
    #[error("the build was canceled")]
    Canceled,
}

impl Error {
    pub(crate) fn invalid(name: &str, value: &str, reason: impl ToString) -> Self {
        Self::Invalid { name: name.to_owned(), value: value.to_owned(), reason: reason.to_string() }
    }

    pub(crate) fn unsupported(feature: impl Into<String>, remedy: &'static str) -> Self {
        Self::Unsupported { feature: feature.into(), remedy }
    }

    /// Returns the error for a feature that BuildKit has.
    pub(crate) fn needs_buildkit(feature: impl Into<String>) -> Self {
        Self::unsupported(feature, "run BuildKit in a container for it, with `docker buildx create --use`")
    }

    /// Returns the message with its causes, for users.
    pub fn message(&self) -> String {
        format::error_chain(self)
    }

    /// Returns the exit code of a failed command.
    pub fn exit_code(&self) -> Option<i32> {
        if let Self::Build(error) = self { error.exit_code() } else { None }
    }
}

impl From<builder::Error> for Error {
    fn from(error: builder::Error) -> Self {
        Self::Build(Box::new(error))
    }
}

impl From<image::Error> for Error {
    fn from(error: image::Error) -> Self {
        Self::Image(Box::new(error))
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        Self::Client { code: status.code(), message: status.message().to_owned() }
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        // Clients print other codes before the message, and some change their exit status.
        let is_canceled = matches!(error, Error::Canceled | Error::Client { code: Code::Cancelled, .. });
        Self::new(if is_canceled { Code::Cancelled } else { Code::Unknown }, abbreviate(error.message()))
    }
}

impl From<Error> for builder::SessionError {
    fn from(error: Error) -> Self {
        Self(Box::new(error))
    }
}

/// Removes the middle of a long message, whose end has the cause.
pub(crate) fn abbreviate(mut text: String) -> String {
    if text.len() > STATUS_BYTES_MAX {
        let kept = STATUS_BYTES_MAX / 2;
        text.replace_range(
            text.floor_char_boundary(kept)..text.ceil_char_boundary(text.len() - kept),
            " ... ",
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_status_keeps_its_start_and_its_cause() {
        let status = Status::from(Error::invalid("target", &"ü".repeat(100_000), "too long"));

        assert!(status.message().len() < STATUS_BYTES_MAX + 10);
        assert!(status.message().starts_with("invalid value") && status.message().ends_with("too long"));
    }
}
