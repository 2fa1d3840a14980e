//! The destination that each manager writes itself: files with the cluster state, in a directory of its host.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use backup::{Backup, Directory, time_until_due};
use control::Control;
use engine_json::Time;
use file_system::{FileSystem, unblock};
use format::error_chain;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::encryption::Encryption;
use crate::error::Error;
use crate::plan::file_pause;
use crate::status::{ManagerState, Status};

/// The time that a new manager has for applying its log, before the lack of a cluster state counts as a failure.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Settings for scheduled backups.
#[derive(Debug, Clone, PartialEq)]
pub struct BackupConfig {
    pub dir: PathBuf,
    pub passphrase_file: PathBuf,
    pub interval: Duration,
    pub keep: NonZeroUsize,
}

/// The scheduled backups of this host. Clones share the status.
#[derive(Clone)]
pub struct BackupFiles {
    config: BackupConfig,
    file_system: Arc<dyn FileSystem>,
    encryption: Arc<dyn Encryption>,
    /// `None` before the first attempt of a manager.
    status: watch::Sender<Option<Status>>,
}

impl BackupFiles {
    pub(crate) fn new(
        config: BackupConfig,
        file_system: Arc<dyn FileSystem>,
        encryption: Arc<dyn Encryption>,
    ) -> Self {
        Self { config, file_system, encryption, status: watch::Sender::default() }
    }

    /// Returns the status, unless the first attempt is still to come. Backups fail while the manager does not run.
    pub fn status(&self, manager: ManagerState<'_>) -> Option<Status> {
        let last = self.status.borrow().clone();
        let error = match manager {
            ManagerState::Running => return last,
            ManagerState::Locked => "this manager is locked: run `drover swarm unlock`".to_owned(),
            ManagerState::Failed { reason } => format!("this manager does not run: {reason}"),
        };
        let mut status = last.unwrap_or(Status::new(self.config.interval));
        status.error = Some(error);
        Some(status)
    }

    /// Prepares the first attempt of a manager.
    pub(crate) async fn start(&self, control: &Control) {
        // The host may have been a manager of another cluster.
        self.status.send_replace(None);
        let mut views = control.proposer().views();
        let _either_way =
            timeout(STARTUP_TIMEOUT, views.wait_for(|view| view.cluster().is_some())).await.is_ok();
    }

    /// Makes a backup unless the directory has a recent one, and returns the time until the next attempt.
    pub(crate) async fn attempt(&self, control: &Control) -> Duration {
        let mut status = self.status.borrow().clone().unwrap_or(Status::new(self.config.interval));
        let result = self.back_up_if_due(control, &mut status.newest).await;
        let error = result.err().map(|error| error_chain(&error));
        if error.is_some() && error != status.error {
            tracing::error!(error, "the scheduled backup has failed; retrying");
        }
        status.failures = if error.is_some() { status.failures.saturating_add(1) } else { 0 };
        status.error = error;
        self.status.send_replace(Some(status.clone()));
        file_pause(self.config.interval, status.newest, status.failures, Time::now())
    }

    async fn back_up_if_due(&self, control: &Control, newest: &mut Option<Time>) -> Result<(), Error> {
        // The local view is empty until a manager that starts or joins has applied its log.
        let view = match control.view() {
            view if view.cluster().is_some() => view,
            _ => control.linearizable_view().await.map_err(Error::Read)?,
        };
        let cluster = view.cluster().ok_or(Error::NoCluster)?;
        let directory = Directory::new(self.file_system.clone(), &self.config.dir, cluster.id);
        let listed = directory.clone();
        *newest = unblock(&*self.file_system, move || listed.newest(Time::now())).await?;
        if !time_until_due(*newest, self.config.interval, Time::now()).is_zero() {
            return Ok(());
        }
        let backup = Backup::new(control.linearizable_view().await.map_err(Error::Read)?, Time::now());
        let (created_at, schedule) = (backup.created_at, self.clone());
        unblock(&*self.file_system, move || schedule.save(&backup, &directory)).await?;
        *newest = Some(created_at);
        Ok(())
    }

    /// Saves a backup, and removes old ones once it is verified.
    fn save(&self, backup: &Backup, directory: &Directory) -> Result<(), Error> {
        let file = &self.config.passphrase_file;
        let passphrase = self
            .encryption
            .read_passphrase(file)
            .map_err(|source| Error::Passphrase { path: file.clone(), source })?;
        let path = directory.add(&self.encryption.encrypt(backup, &passphrase), &passphrase)?;
        tracing::info!(path = %path.display(), "backup written and verified");
        if let Err(error) = directory.prune(backup.created_at, self.config.keep) {
            tracing::warn!(error = error_chain(&error), "cannot remove old backups");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encryption::StandardEncryption;

    #[test]
    fn backups_fail_while_the_manager_does_not_run() {
        let (dir, passphrase_file) = Default::default();
        let config =
            BackupConfig { dir, passphrase_file, interval: Duration::from_secs(1), keep: NonZeroUsize::MIN };
        let schedule = BackupFiles::new(config, file_system::real(), Arc::new(StandardEncryption));
        let warning = |manager| schedule.status(manager)?.warning();

        assert!(warning(ManagerState::Locked).unwrap().contains("drover swarm unlock"));
        assert!(
            warning(ManagerState::Failed { reason: "no space" }).unwrap().ends_with("does not run: no space")
        );
        assert_eq!(warning(ManagerState::Running), None);
    }
}
