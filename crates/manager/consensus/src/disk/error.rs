use std::io;
use std::path::{Path, PathBuf};

/// An error of the log or a snapshot on disk.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No space is left. Nothing was lost, and the write can be retried.
    #[error("no space left on the disk that holds {path}: free some, writes then go on by themselves")]
    Full { path: PathBuf },
    #[error("{action} {path}")]
    Io {
        /// The operation that failed.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// A file or folder is not what was once written to it.
    #[error(
        "{path} is damaged ({what}): if there are other managers, run `drover swarm leave --force` on this node, then \
         let it join again; if it is the only one, stop it and put its folder back from a backup"
    )]
    Damaged {
        /// The damaged file, or the folder in which files do not fit together.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// A log file whose content is not what was written. [`Start::ForceNewCluster`](crate::Start::ForceNewCluster) truncates
    /// the log before the damage.
    #[error(
        "the log file {path} is damaged ({what}): if there are other managers, run `drover swarm leave --force` on this \
         node, then let it join again; if it is the only one, stop it and put its folder back from a backup, or run \
         `drover swarm init --force-new-cluster`, which loses the damaged change and all later ones"
    )]
    DamagedLog {
        /// The damaged file.
        path: PathBuf,
        /// A description of the damage.
        what: String,
    },
    /// The state of the directory does not allow this use of it.
    #[error("{path} {what}")]
    Unsuitable {
        path: PathBuf,
        /// The reason, and what to do.
        what: String,
    },
}

impl Error {
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_path_buf();
        move |source| match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full { path },
            _ => Self::Io { action, path, source },
        }
    }

    pub(crate) fn damaged(path: &Path, what: impl Into<String>) -> Self {
        Self::Damaged { path: path.to_path_buf(), what: what.into() }
    }

    pub(crate) fn damaged_log(path: &Path, what: impl Into<String>) -> Self {
        Self::DamagedLog { path: path.to_path_buf(), what: what.into() }
    }
}
