//! Errors of the tunnel.

use std::io;
use std::path::PathBuf;

use crate::tunnel::LINK;

/// An error, with the action that failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Kernel(#[from] netlink::Error),
    #[error("open a netlink socket")]
    Socket(#[source] io::Error),
    #[error(transparent)]
    UserSpace(#[from] userspace_wireguard::Error),
    #[error("{action} {path}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error("a link called {LINK} exists already, and is no tunnel: remove or rename it")]
    LinkExists,
    #[error("the link {LINK} was removed while it was set up")]
    LinkRemoved,
    #[error("the kernel is older than Linux 6.1")]
    KernelTooOld,
}

impl Error {
    pub(crate) fn file(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
        move |source| Error::File { action, path: path.into(), source }
    }
}
