//! The errors of operations.

use http::StatusCode;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{operation}")]
    During { operation: String, source: Box<Error> },
    #[error("invalid volume id {0:?}")]
    InvalidId(String),
    #[error("volume {0} on this node is not the bound copy")]
    OtherCopy(String),
    #[error("task {task} does not run with volume {volume}, so that its command cannot be executed")]
    NoTask { task: String, volume: String },
    #[error("the command ended before it had read the dump")]
    UnreadDump,
    #[error("the registry of this node is not available; see the log of its daemon")]
    NoRegistry,
    #[error("{cause}; alternatives: {remedy}, a dump `command`, or `mode: live` for files that never change")]
    Staging { cause: String, remedy: &'static str },
    #[error(transparent)]
    Engine(#[from] engine::Error),
    #[error(transparent)]
    Repository(#[from] backup_repository::Error),
    #[error(transparent)]
    Image(#[from] Box<image::Error>),
    #[error(transparent)]
    Registry(#[from] registry_server::BlobError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

impl Error {
    pub(crate) fn during(self, operation: String) -> Self {
        Self::During { operation, source: Box::new(self) }
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::During { source, .. } => source.status(),
            Self::InvalidId(_) => StatusCode::BAD_REQUEST,
            Self::OtherCopy(_) | Self::NoTask { .. } | Self::UnreadDump | Self::Staging { .. } => {
                StatusCode::CONFLICT
            }
            Self::Engine(error) if error.kind() == engine::ErrorKind::Conflict => StatusCode::CONFLICT,
            Self::Engine(error) if error.kind() == engine::ErrorKind::NotFound => StatusCode::NOT_FOUND,
            Self::Repository(error) if error.kind == backup_repository::ErrorKind::Full => {
                StatusCode::INSUFFICIENT_STORAGE
            }
            Self::Repository(error) if error.kind == backup_repository::ErrorKind::Damaged => {
                StatusCode::UNPROCESSABLE_ENTITY
            }
            Self::NoRegistry | Self::Repository(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Engine(_) | Self::Image(_) | Self::Registry(_) | Self::Io(_) => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
        }
    }
}
