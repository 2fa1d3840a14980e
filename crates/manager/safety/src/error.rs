//! The reasons why a change is refused.

/// The refusal of a change, in the user's words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Invalid(#[from] model::Invalid),
    #[error("get {0}: no such volume")]
    NoSuchVolume(String),
    /// The state of the cluster does not allow the change.
    #[error("{0}")]
    Refused(String),
}
