//! The reasons why a backup fails.

use std::path::PathBuf;

/// The failure of an operation on backups.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read the cluster state")]
    Read(#[source] control::Error),
    #[error(transparent)]
    Control(#[from] control::Error),
    #[error("store the result")]
    Record(#[from] consensus::UpdateError),
    #[error("this manager does not know its cluster yet")]
    NoCluster,
    #[error("read the passphrase file {path}")]
    Passphrase { path: PathBuf, source: backup::PassphraseError },
    #[error("the passphrase of the target")]
    InvalidPassphrase(#[from] backup::PassphraseError),
    #[error(transparent)]
    Save(#[from] backup::SaveError),
    #[error("open the saved cluster state")]
    Open(#[from] backup::OpenError),
    #[error(transparent)]
    Repository(#[from] backup_repository::Error),
    #[error("the cluster has no backup target: run `drover backup target set`")]
    NoTarget,
    #[error(
        "another cluster has taken over the target: set another target, or take it back with `drover backup resume`"
    )]
    NotOwner,
    #[error(
        "another cluster has written a backup to the target at {0}, and may still use it: set another target, or \
         end the backups of that cluster with `drover backup resume --force`"
    )]
    TargetInUse(engine_json::Time),
    #[error("the leader, the target or the volume has changed during the backup")]
    Superseded,
    #[error("the volume was moved from this node during the backup: run `drover backup run` again")]
    Moved,
    #[error("the backup has not ended within {hours} hours")]
    Timeout { hours: u64 },
    #[error("node {host}")]
    Node { host: String, source: node_client::Error },
    #[error("save the images")]
    Images(#[source] node_client::Error),
    #[error("the state is saved without these images: {}", .0.join("; "))]
    MissingImages(Vec<String>),
    #[error("the copy of volume {volume} on node {host} is lost")]
    LostCopy { volume: String, host: String },
    #[error("service {service} has no running task for the backup command of volume {volume}")]
    NoTask { service: String, volume: String },
    #[error("repository {repository} lacks snapshot {snapshot}")]
    MissingSnapshot { repository: String, snapshot: String },
    #[error(
        "the manifest in snapshot {0} of the repository `cluster` cannot be read: delete the file of that name in the target"
    )]
    UnreadableManifest(String),
    #[error("the backup repository is damaged: these backups lack data: {}", .0.join(", "))]
    Incomplete(Vec<String>),
    #[error(
        "a backup whose manifest is damaged may be later than backup {id} of {instant}: add `--at 0s` to restore the \
         newest readable one"
    )]
    NewestUnknown { id: String, instant: engine_json::Time },
    #[error("the newest backups have vanished from the target, and new ones are being made: {}", .0.join(", "))]
    Vanished(Vec<String>),
    #[error("the target has a manifest of version {0}: upgrade Drover")]
    NewerManifest(u32),
    #[error("backup {0} has no cluster state")]
    NoState(String),
    #[error("the target has no backup of a volume of stack {0}")]
    NoBackup(String),
    #[error("the target has no backup of volume {0}")]
    NoVolumeBackup(String),
    #[error("backups still cover volume {0}: remove the volume or disable its backups first")]
    StillCovered(String),
    #[error("the backup target is read-only")]
    ReadOnly,
    #[error("another command has changed the target or its passphrase meanwhile")]
    PassphraseChanged,
}

/// The status of HTTP with which a node reports a full target.
const INSUFFICIENT_STORAGE: u16 = 507;
/// The status with which it reports a damaged repository.
const UNPROCESSABLE_ENTITY: u16 = 422;

/// Returns `true` if a node has found a repository damaged.
pub fn is_damage(error: &node_client::Error) -> bool {
    matches!(error, node_client::Error::Refused { status, .. } if status.as_u16() == UNPROCESSABLE_ENTITY)
}

impl Error {
    /// Returns `true` if the target lacks a repository, a snapshot or a file.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Repository(error) if error.kind == backup_repository::ErrorKind::NotFound)
    }

    pub(crate) fn is_full_target(&self) -> bool {
        if let Self::Node { source, .. } | Self::Images(source) = self {
            return matches!(source, node_client::Error::Refused { status, .. } if status.as_u16() == INSUFFICIENT_STORAGE);
        }
        matches!(self, Self::Repository(error) if error.kind == backup_repository::ErrorKind::Full)
    }
}
