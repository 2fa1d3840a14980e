//! The reasons why a daemon cannot use its directories.

use std::io;
use std::num::ParseIntError;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{action} {path}")]
    File { action: &'static str, path: PathBuf, source: io::Error },
    #[error("link {path} to {target}")]
    Link { path: PathBuf, target: PathBuf, source: io::Error },
    #[error("the data root {path} is a link to {target}, which is missing: mount its disk")]
    MissingTarget { path: PathBuf, target: PathBuf },
    #[error("another daemon works on {dir}: stop it, or give this one its own {flag}")]
    InUse { dir: PathBuf, flag: &'static str },
    #[error("lock {path}")]
    Lock { path: PathBuf, source: nix::errno::Errno },
    #[error("open the data root {path}")]
    NewerFormat { path: PathBuf, source: format_version::NewerFormat },
    #[error("{path} is damaged: delete it if no later release of Drover has run here")]
    DamagedVersion { path: PathBuf, source: ParseIntError },
}

impl Error {
    pub(crate) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { action, path: path.to_owned(), source }
    }
}
