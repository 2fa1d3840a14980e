//! Autolock of managers: their secrets on disk are encrypted with the cluster's unlock key.

use std::time::Duration;

use consensus::Proposer;
use file_system::atomic::SyncMode;
use file_system::ignore_not_found;
use identity::UnlockKey;

use super::Member;
use super::error::{Error, NodeError, StateError};
use super::state_dir::{NodeRecord, StateDir};
use super::status::LocalState;

/// The file in the directory of the log with the digest of the unlock key for which its data key was generated.
const KEY_DIGEST_FILE: &str = "unlock-key.sha256";
const RETRY_BACKOFF: Duration = Duration::from_secs(5);
/// The pause between reads that fail at once, because Raft is busy or has stopped.
const READ_BACKOFF: Duration = Duration::from_millis(100);

/// The state of the log when a manager starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogState {
    New,
    /// The manager replays it, so that its first views are older than what its files are encrypted for.
    Existing,
}

impl Member {
    /// Starts a locked manager with the cluster's unlock key.
    pub async fn unlock(&self, key: &str) -> Result<(), Error> {
        let mut active = self.active.lock().await;
        match self.membership().state {
            LocalState::Locked => {}
            LocalState::Inactive => {
                return Err(Error::NotInCluster);
            }
            LocalState::Pending | LocalState::Active | LocalState::Error => {
                return Err(Error::NotLocked);
            }
        }
        let key: UnlockKey = key.trim().parse()?;
        if !self.state_dir.key_store().unlock(&key).map_err(StateError::Unlock)? {
            return Err(Error::WrongUnlockKey);
        }
        self.restore(&mut active).await;
        let membership = self.membership();
        if membership.state == LocalState::Error {
            return Err(Error::NotRunning { status: membership.error });
        }
        tracing::info!("this manager was unlocked");
        Ok(())
    }
}

/// Keeps the manager's secrets encrypted with the cluster's current unlock key, or unencrypted if it has none.
pub async fn keep_secrets_encrypted(
    proposer: Proposer,
    state_dir: StateDir,
    record: NodeRecord,
    log: LogState,
) {
    while log == LogState::Existing && proposer.read_linearizable().await.is_err() {
        tokio::time::sleep(READ_BACKOFF).await;
    }
    let mut views = proposer.views();
    let mut current_key = None;
    loop {
        let unlock_key = views.borrow_and_update().cluster().map(|cluster| cluster.unlock_key.clone());
        if unlock_key.is_some() && unlock_key != current_key {
            let key = unlock_key.as_ref().and_then(|key| key.0.parse::<UnlockKey>().ok());
            if let Err(error) = apply_unlock_key(&proposer, &state_dir, &record, key.as_ref()).await {
                let error = format::error_chain(&error);
                tracing::error!(error, "cannot update the encryption of this manager's secrets; retrying");
                // The last attempt may have changed some files.
                current_key = None;
                tokio::time::sleep(RETRY_BACKOFF).await;
                continue;
            }
            current_key = unlock_key;
        }
        if views.changed().await.is_err() {
            return;
        }
    }
}

/// Encrypts the secrets with an unlock key, and replaces a data key that is older than it: that one may be in a copy of
/// the directory, in plain text or under a former unlock key. The digest is written last, so that a restart repeats the steps.
async fn apply_unlock_key(
    proposer: &Proposer,
    state_dir: &StateDir,
    record: &NodeRecord,
    key: Option<&UnlockKey>,
) -> Result<(), NodeError> {
    let (file_system, path) = (state_dir.file_system(), state_dir.log_dir(record).join(KEY_DIGEST_FILE));
    if key.is_none() {
        ignore_not_found(file_system.remove_file(&path)).map_err(StateError::file("remove", &path))?;
    }
    // It blocks, so that a shutdown cannot interrupt it. It only writes a few small files, and rarely.
    state_dir.encrypt_secrets(record, key).map_err(StateError::WriteKeys)?;
    let Some(digest) = key.map(UnlockKey::digest) else { return Ok(()) };
    if file_system.read(&path).is_ok_and(|stored| stored == digest) {
        return Ok(());
    }
    proposer.raft().replace_data_key().await.map_err(NodeError::DataKey)?;
    file_system::atomic::replace_in(&**file_system, &path, &digest, 0o600, SyncMode::FileAndDirectory)
        .map_err(StateError::Replace)?;
    tracing::info!("the log of this manager has a new data key");
    Ok(())
}
