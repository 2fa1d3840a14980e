//! The errors of the calls that transfer volumes with nodes of format versions 1 to 3.

use crate::pb;

/// An error of a volume transfer, with a message for the user.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct VolumeError {
    pub kind: VolumeErrorKind,
    pub message: String,
}

/// The kind of a [`VolumeError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeErrorKind {
    /// The volume does not exist.
    NotFound,
    /// The contents of the volume do not allow the operation.
    Conflict,
    /// The request or the archive is invalid.
    Invalid,
    /// The node is temporarily unreachable.
    Unavailable,
    /// An unexpected failure.
    Failed,
}

impl From<VolumeError> for pb::VolumeFailure {
    fn from(VolumeError { kind, message }: VolumeError) -> Self {
        let kind = match kind {
            VolumeErrorKind::NotFound => pb::VolumeFailureKind::NotFound,
            VolumeErrorKind::Conflict => pb::VolumeFailureKind::Conflict,
            VolumeErrorKind::Invalid => pb::VolumeFailureKind::Invalid,
            VolumeErrorKind::Unavailable | VolumeErrorKind::Failed => pb::VolumeFailureKind::Unspecified,
        };
        Self { kind: kind.into(), message }
    }
}

impl From<pb::VolumeFailure> for VolumeError {
    fn from(failure: pb::VolumeFailure) -> Self {
        let kind = match failure.kind() {
            pb::VolumeFailureKind::NotFound => VolumeErrorKind::NotFound,
            pb::VolumeFailureKind::Conflict => VolumeErrorKind::Conflict,
            pb::VolumeFailureKind::Invalid => VolumeErrorKind::Invalid,
            pb::VolumeFailureKind::Unspecified => VolumeErrorKind::Failed,
        };
        Self { kind, message: failure.message }
    }
}
