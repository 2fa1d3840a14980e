//! The reasons why a scheduled backup fails.

use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("read the cluster state")]
    Read(#[from] control::Error),
    #[error("this manager does not know its cluster yet")]
    NoCluster,
    #[error("read the passphrase file {path}")]
    Passphrase { path: PathBuf, source: backup::PassphraseError },
    #[error(transparent)]
    Save(#[from] backup::SaveError),
}
