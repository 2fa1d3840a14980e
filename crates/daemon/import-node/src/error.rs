//! Errors of transfers.

use std::io;
use std::path::{Path, PathBuf};

/// An error of an [`Importer`](crate::Importer).
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("this host has no dockerd")]
    NoDockerd,
    #[error("dockerd is not running on this host: start it")]
    NotRunning,
    #[error("ask dockerd for {path}")]
    Request { path: String, source: io::Error },
    #[error("dockerd has no {kind} {name}")]
    NotFound { kind: &'static str, name: String },
    #[error("volume {name} cannot be moved: {reason}")]
    Blocked { name: String, reason: String },
    #[error("volume {name} is in use by these containers of {daemon}: {containers}; remove them first")]
    InUse { name: String, daemon: &'static str, containers: String },
    #[error(
        "dockerd cannot export the image ({defect}): run `drover pull` for it on this node, or build it again"
    )]
    UnusableArchive { defect: String, source: Box<Error> },
    #[error("{action} {}", .path.display())]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error(transparent)]
    Volume(#[from] volume::Error),
    #[error(transparent)]
    Image(#[from] image::Error),
}

impl Error {
    pub(crate) fn file(action: &'static str, path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source }
    }

    pub(crate) fn request(path: &str) -> impl Fn(io::Error) -> Self {
        |source| Self::Request { path: path.to_owned(), source }
    }

    pub(crate) fn blocked(name: &str, reason: impl ToString) -> Self {
        Self::Blocked { name: name.to_owned(), reason: reason.to_string() }
    }
}
