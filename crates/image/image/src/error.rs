//! The error type of the crate.

use std::path::PathBuf;

use model::ErrorDetail;
use registry_client::manifest;

use crate::{disk, image_archive, index, unpack};

/// An error of an operation on images.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("a node has the image {} with this tag, but the registry may have another", .fallback.short())]
    UnresolvedTag { fallback: registry_client::Digest, source: Box<Error> },
    #[error(transparent)]
    NoLeader(#[from] crate::NoLeader),
    /// No node that is up has the image of a tag, and no registry has replaced it.
    #[error("{}; the image of this tag was last on {holders}", .cause.error_chain())]
    Lost { holders: String, cause: Box<Error> },
    #[error("no reachable node has the project files {0}: deploy the stack again, which uploads them")]
    ArchiveLost(String),
    #[error("No such image: {0}")]
    NoSuchImage(String),
    /// The image's configuration or layers cannot be read. It counts as not found, so that clients pull it again.
    #[error(
        "image {name} cannot be used: {reason}; its files are kept: pull or load it again, repair them and restart the \
         daemon, or remove the image"
    )]
    Unreadable {
        /// The requested object.
        name: String,
        /// The unreadable file, and the reason.
        reason: String,
    },
    /// The prefix matches the ids of several images.
    #[error("image id {0} is ambiguous; give more of its digits")]
    AmbiguousId(String),
    /// The image is in use or has several names. The message is Docker's.
    #[error("{0}")]
    Conflict(String),
    /// The message is Docker's.
    #[error("An image does not exist locally with the tag: {0}")]
    NoSuchTag(String),
    /// The registry determines the digest of a manifest.
    #[error("cannot push a digest reference")]
    PushByDigest,
    #[error("refusing to create a tag with a digest reference")]
    TagWithDigest,
    /// Another process has locked the directory.
    #[error("the image directory {} is in use by another process; stop it, or choose another data root", .root.display())]
    RootInUse { root: PathBuf },
    /// The index has no manifest for the platform.
    #[error("no matching manifest for {platform} in the manifest list entries")]
    NoMatchingPlatform { platform: String },
    /// The image has a single manifest, for another platform than requested.
    #[error(
        "image with reference {name} was found but does not match the specified platform: wanted {wanted}, actual: {actual}"
    )]
    PlatformMismatch { name: String, wanted: String, actual: String },
    /// The content of a layer does not match the image configuration.
    #[error("{name} unpacks to {actual} instead of {expected}: the image is damaged; build or push it again")]
    LayerDigestMismatch {
        name: String,
        /// The digest in the image configuration.
        expected: String,
        /// The digest of the unpacked layer.
        actual: String,
    },
    /// The image's manifest and configuration are inconsistent, or exceed a limit.
    #[error("image {name} is invalid: {reason}")]
    InvalidImage { name: String, reason: String },
    /// The manifest describes something else than an image.
    #[error("{name} is not a container image, but an artifact of the type {media_type}")]
    Artifact { name: String, media_type: String },
    /// A change instruction of an import is invalid.
    #[error(transparent)]
    Change(#[from] registry_client::errors::ChangeError),
    /// A reference is invalid.
    #[error(transparent)]
    Reference(#[from] registry_client::errors::ReferenceError),
    /// A manifest, index or configuration is invalid.
    #[error(transparent)]
    Document(#[from] manifest::Error),
    #[error(transparent)]
    Registry(#[from] registry_client::Error),
    #[error("read {digest} from another node")]
    ReadFromNode { digest: registry_client::Digest, source: std::io::Error },
    #[error("the nodes with the image did not deliver its layer {}; check that they are up and reachable", .0.short())]
    LayerNotDelivered(registry_client::Digest),
    #[error(transparent)]
    ReadBackup(std::io::Error),
    #[error("unpack {what}")]
    Unpack {
        /// The layer or archive.
        what: String,
        source: unpack::Error,
    },
    #[error("read the files of a container")]
    PackLayer(#[source] archive::Error),
    #[error(transparent)]
    Archive(#[from] image_archive::Error),
    #[error(transparent)]
    Index(#[from] index::Error),
    #[error(transparent)]
    Disk(#[from] disk::Error),
    /// The runtime is shutting down.
    #[error("the operation was canceled")]
    Canceled,
}

/// The kind of an error, from which callers derive the HTTP status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    NotFound,
    /// The image is in use.
    Conflict,
    /// The request or the image is invalid.
    Invalid,
    Unauthorized,
    /// The registry cannot be reached, or fails.
    Unavailable,
    /// An error of this host, such as a full disk.
    Internal,
}

impl Error {
    /// Returns the detail for a task whose image cannot be fetched.
    pub fn detail(&self) -> Option<ErrorDetail> {
        use registry_client::Error::{
            Interrupted, ManifestUnknown, NameUnknown, Stalled, UnexpectedResponse, Unreachable,
        };
        if let Self::UnresolvedTag { source, .. } = self {
            return source.detail();
        }
        if matches!(self, Self::Lost { .. } | Self::ArchiveLost(_)) {
            return Some(ErrorDetail::ImageOnLostNode);
        }
        let Self::Registry(error) = self else { return None };
        if matches!(error, ManifestUnknown { .. } | NameUnknown { .. }) {
            Some(ErrorDetail::ImageNotFound)
        } else if matches!(
            error,
            Unreachable { .. }
                | Stalled { .. }
                | Interrupted { .. }
                | UnexpectedResponse { status: 500.., .. }
        ) {
            Some(ErrorDetail::RegistryUnreachable)
        } else if matches!(error, registry_client::Error::TooManyRequests { .. }) {
            Some(ErrorDetail::RegistryRateLimited)
        } else {
            self.is_refusal().then_some(ErrorDetail::ImageUnauthorized)
        }
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoSuchImage(_)
            | Self::ArchiveLost(_)
            | Self::Unreadable { .. }
            | Self::NoSuchTag(_)
            | Self::NoMatchingPlatform { .. }
            | Self::PlatformMismatch { .. } => ErrorKind::NotFound,
            Self::UnresolvedTag { source, .. } => source.kind(),
            Self::Lost { cause, .. } => cause.kind(),
            Self::Conflict(_) => ErrorKind::Conflict,
            Self::AmbiguousId(_)
            | Self::TagWithDigest
            | Self::PushByDigest
            | Self::LayerDigestMismatch { .. }
            | Self::InvalidImage { .. }
            | Self::Artifact { .. }
            | Self::Change(_)
            | Self::Reference(_)
            | Self::Document(_) => ErrorKind::Invalid,
            Self::Registry(error) => registry_error_kind(error),
            Self::ReadFromNode { .. }
            | Self::LayerNotDelivered(_)
            | Self::ReadBackup(_)
            | Self::NoLeader(_) => ErrorKind::Unavailable,
            Self::Unpack { source, .. } | Self::Archive(image_archive::Error::Read(source)) => {
                unpack_error_kind(source)
            }
            Self::Archive(_) => ErrorKind::Invalid,
            Self::RootInUse { .. } | Self::PackLayer(_) | Self::Index(_) | Self::Disk(_) | Self::Canceled => {
                ErrorKind::Internal
            }
        }
    }

    /// Returns `true` if a registry has refused the credentials, or their access to the repository.
    pub fn is_refusal(&self) -> bool {
        use registry_client::Error::{AccessDenied, Unauthorized, UnexpectedResponse};
        if let Self::Lost { cause, .. } = self {
            return cause.is_refusal();
        }
        // OAuth2 answers an expired refresh token with 400.
        matches!(
            self,
            Self::Registry(
                AccessDenied { .. }
                    | Unauthorized { .. }
                    | UnexpectedResponse { status: 400 | 401 | 403, .. }
            )
        )
    }

    /// Returns `true` if other credentials may succeed. Some registries report a private image as missing.
    pub fn may_depend_on_credentials(&self) -> bool {
        self.is_refusal() || self.kind() == ErrorKind::NotFound
    }

    /// Returns `true` if another source of the content would not help, for example because the disk is full.
    pub(crate) fn is_local(&self) -> bool {
        self.kind() == ErrorKind::Internal
    }

    /// Formats the error with all its causes in one line.
    pub fn error_chain(&self) -> String {
        format::error_chain(self)
    }
}

fn registry_error_kind(error: &registry_client::Error) -> ErrorKind {
    use registry_client::Error as RegistryError;
    match error {
        RegistryError::AccessDenied { .. }
        | RegistryError::ManifestUnknown { .. }
        | RegistryError::NameUnknown { .. } => ErrorKind::NotFound,
        RegistryError::Unauthorized { .. } | RegistryError::PushDenied { .. } => ErrorKind::Unauthorized,
        RegistryError::TooManyRequests { .. }
        | RegistryError::Unreachable { .. }
        | RegistryError::Stalled { .. }
        | RegistryError::Interrupted { .. }
        | RegistryError::UnexpectedResponse { .. } => ErrorKind::Unavailable,
        RegistryError::UntrustedCertificate { .. }
        | RegistryError::ClientCertificateRequired { .. }
        | RegistryError::Corrupt { .. }
        | RegistryError::UnencryptedUrl { .. } => ErrorKind::Invalid,
        RegistryError::ReadCertificates { .. }
        | RegistryError::Client { .. }
        | RegistryError::ReadContent { .. } => ErrorKind::Internal,
    }
}

/// A full disk is an error of this host, not of the archive.
fn unpack_error_kind(error: &unpack::Error) -> ErrorKind {
    match error {
        unpack::Error::Write { .. } => ErrorKind::Internal,
        unpack::Error::InvalidEntry { .. }
        | unpack::Error::TooDeep { .. }
        | unpack::Error::TooManyBytes { .. }
        | unpack::Error::TooManyEntries { .. }
        | unpack::Error::CompressionRatio { .. }
        | unpack::Error::Read(_) => ErrorKind::Invalid,
    }
}

/// The reason for which a stored image cannot be used. The paths are those of its configuration.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnreadableImage {
    #[error("read {0}: {1}")]
    Read(PathBuf, std::io::Error),
    #[error("read {0}: its content is damaged")]
    Damaged(PathBuf),
    #[error("read {0}: {1}")]
    Syntax(PathBuf, registry_client::manifest::Error),
    #[error("the record of its layer {0} cannot be read")]
    Layer(registry_client::Digest),
}
