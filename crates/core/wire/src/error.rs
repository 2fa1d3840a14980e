//! The decoding error.

use std::convert::Infallible;

use format_version::NewerFormat;
use store::Conflict;

/// An error returned when bytes or a message cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The bytes are not a valid message.
    #[error("decode {what}")]
    Decode { what: &'static str, source: prost::DecodeError },
    /// A field of a message is missing or invalid.
    #[error("{field}: {problem}")]
    Field {
        /// The path of the field, such as `task.status.state`.
        field: String,
        problem: String,
    },
    /// The data was written by a later release.
    #[error(transparent)]
    Format(#[from] NewerFormat),
    /// The managers could not read a log entry, which therefore had no effect.
    #[error("the managers rejected the change: {0}")]
    Rejected(String),
    /// The data is truncated or has trailing objects.
    #[error("the {what} ends after {found} of {expected} objects, or goes on after them")]
    Length {
        what: &'static str,
        /// The number of objects in the data.
        found: u64,
        /// The number of objects according to the header.
        expected: u64,
    },
    /// A service refers to a revision that does not exist.
    #[error("{} does not exist", store::Key::Revision(*.0))]
    MissingRevision(model::RevisionId),
    /// The objects of a snapshot violate a constraint, such as the uniqueness of names.
    #[error("the objects of the snapshot are inconsistent")]
    Inconsistent(#[source] Conflict),
}

impl Error {
    /// Creates an error for a field.
    pub(crate) fn field(field: impl Into<String>, problem: impl Into<String>) -> Self {
        Self::Field { field: field.into(), problem: problem.into() }
    }

    /// Creates an error for a value, whose field the caller adds with [`Self::within`].
    pub(crate) fn value(problem: String) -> Self {
        Self::field("", problem)
    }

    /// Prepends `outer` to the path of the field.
    pub(crate) fn within(self, outer: &str) -> Self {
        match self {
            Self::Field { field, problem } if field.is_empty() => Self::field(outer, problem),
            Self::Field { field, problem } if field.starts_with('[') => {
                Self::field(format!("{outer}{field}"), problem)
            }
            Self::Field { field, problem } => Self::field(format!("{outer}.{field}"), problem),
            Self::Decode { .. }
            | Self::Format(_)
            | Self::Rejected(_)
            | Self::Length { .. }
            | Self::MissingRevision(_)
            | Self::Inconsistent(_) => self,
        }
    }
}

impl From<Infallible> for Error {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}
