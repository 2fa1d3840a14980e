//! The errors of operations.

use std::fmt::Display;
use std::io;

use serde::{Deserialize, Serialize};

/// The error of an operation. It crosses processes, so its message includes its causes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub kind: ErrorKind,
    pub message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ErrorKind {
    WrongPassphrase,
    Unreachable,
    Denied,
    /// The target, or the destination of a restore, has no space.
    Full,
    Damaged,
    MissingMarker,
    /// The repository, snapshot or file does not exist.
    NotFound,
    /// The operation needs [`crate::Access::ReadWrite`].
    ReadOnly,
    /// Another process uses the repository.
    Locked,
    /// The directory or stream to save cannot be read.
    Source,
    Other,
}

impl Error {
    pub fn new(kind: ErrorKind, message: impl Display) -> Self {
        Self { kind, message: message.to_string() }
    }

    pub(crate) fn other(message: impl Display) -> Self {
        Self::new(ErrorKind::Other, message)
    }

    pub(crate) fn damaged(detail: impl Display) -> Self {
        Self::new(ErrorKind::Damaged, format!("the backup repository is damaged: {detail}"))
    }

    pub(crate) fn unreachable(detail: impl Display) -> Self {
        Self::new(ErrorKind::Unreachable, format!("the backup target is unreachable: {detail}"))
    }

    pub(crate) fn denied(detail: impl Display) -> Self {
        Self::new(ErrorKind::Denied, format!("the backup target denies access: {detail}"))
    }

    pub(crate) fn full(detail: impl Display) -> Self {
        Self::new(ErrorKind::Full, format!("the backup target is full: {detail}"))
    }
}

pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Converts [`ErrorKind::NotFound`] to `None`.
pub(crate) fn optional<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
