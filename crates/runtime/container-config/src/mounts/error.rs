//! The reasons for which a mount is refused.

/// An invalid mount, with Docker's message. Each syntax adds a prefix of its own.
#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidMount {
    #[error("mount type unknown")]
    UnknownType,
    #[error("field Target must not be empty")]
    NoTarget,
    #[error("field Source must not be empty")]
    NoSource,
    #[error("field Source must not be specified")]
    UnexpectedSource,
    #[error("invalid mount path: the source must be absolute")]
    RelativeSource,
    #[error("invalid propagation mode")]
    Propagation,
    #[error("mount must be read-only to be forced to be so recursively")]
    RecursiveButWritable,
    #[error("ReadOnlyNonRecursive and ReadOnlyForceRecursive are mutually exclusive")]
    ConflictingRecursion,
    #[error("must not set Subpath when using anonymous volumes")]
    AnonymousSubpath,
    #[error("subpath must be a relative path within the volume")]
    SubpathOutsideVolume,
    #[error("subpath must be a relative path within the image")]
    SubpathOutsideImage,
    #[error("invalid mount path: '{0}' mount path must be absolute")]
    RelativeTarget(String),
    #[error("invalid specification: destination can't be '/'")]
    RootTarget,
}
