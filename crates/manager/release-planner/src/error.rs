//! The reasons why a release is refused.

use std::fmt::Display;

use model::{ReleaseFailure, ReleaseId};
use store::Conflict;

use crate::outcome;

/// The refusal of a release. `E` is the error of its [`Validator`](crate::Validator).
#[derive(Debug, thiserror::Error)]
pub enum Error<E> {
    #[error("service {service}: {error}")]
    Step { service: String, error: E },
    /// A refusal that concerns no single step, as for the size of the log entry.
    #[error("{0}")]
    Entry(E),
    #[error("{0}")]
    Conflict(Conflict),
    #[error("another stack has the release {0}")]
    ForeignId(ReleaseId),
    #[error("stack {stack} has {count} queued releases: wait, or end one with `drover stack cancel`")]
    QueueFull { stack: String, count: usize },
}

impl<E> From<Conflict> for Error<E> {
    fn from(conflict: Conflict) -> Self {
        Self::Conflict(conflict)
    }
}

impl<E: Display> Error<E> {
    /// Returns the reason that a release stores if no request can return the refusal.
    pub(crate) fn failure(&self) -> ReleaseFailure {
        if let Self::Step { service, error } = self {
            return outcome::because(service, &error.to_string());
        }
        outcome::because("", &self.to_string())
    }
}
