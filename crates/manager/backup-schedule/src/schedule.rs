//! The controller that makes a backup whenever one is due.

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
use tokio::time::{sleep, timeout};

use crate::encryption::{Encryption, StandardEncryption};
use crate::error::Error;
use crate::status::{ManagerState, Status};

/// The time that a new manager has for applying its log, before the lack of a cluster state counts as a failure.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
/// The shortest pause, also after a backup that took longer than the interval.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The longest time between two listings of the directory. The wall clock may jump, and files may be removed.
const DIRECTORY_CHECK: Duration = Duration::from_secs(60);
/// The pause after the first failure, which doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(5 * 60);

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
pub struct BackupSchedule {
    config: BackupConfig,
    file_system: Arc<dyn FileSystem>,
    encryption: Arc<dyn Encryption>,
    /// `None` before the first attempt of a manager.
    status: watch::Sender<Option<Status>>,
}

impl BackupSchedule {
    pub fn new(config: BackupConfig) -> Self {
        Self::with_storage(config, file_system::real(), Arc::new(StandardEncryption))
    }

    /// Creates a schedule that writes to any file system.
    pub fn with_storage(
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

    /// Makes backups until it is dropped.
    pub async fn run(self, control: Control) {
        // The host may have been a manager of another cluster.
        self.status.send_replace(None);
        let mut views = control.proposer().views();
        let _either_way =
            timeout(STARTUP_TIMEOUT, views.wait_for(|view| view.cluster().is_some())).await.is_ok();
        let (mut status, mut failures) = (Status::new(self.config.interval), 0_u32);
        loop {
            let result = self.back_up_if_due(&control, &mut status.newest).await;
            let error = result.err().map(|error| error_chain(&error));
            if error.is_some() && error != status.error {
                tracing::error!(error, "the scheduled backup has failed; retrying");
            }
            failures = if error.is_some() { failures.saturating_add(1) } else { 0 };
            status.error = error;
            self.status.send_replace(Some(status.clone()));
            sleep(pause(self.config.interval, status.newest, failures, Time::now())).await;
        }
    }

    async fn back_up_if_due(&self, control: &Control, newest: &mut Option<Time>) -> Result<(), Error> {
        // The local view is empty until a manager that starts or joins has applied its log.
        let view = match control.view() {
            view if view.cluster().is_some() => view,
            _ => control.linearizable_view().await?,
        };
        let cluster = view.cluster().ok_or(Error::NoCluster)?;
        let directory = Directory::new(self.file_system.clone(), &self.config.dir, cluster.id);
        let listed = directory.clone();
        *newest = unblock(&*self.file_system, move || listed.newest(Time::now())).await?;
        if !time_until_due(*newest, self.config.interval, Time::now()).is_zero() {
            return Ok(());
        }
        let backup = Backup::new(control.linearizable_view().await?, Time::now());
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
        if !mutant::is_active("backups-not-pruned")
            && let Err(error) = directory.prune(backup.created_at, self.config.keep)
        {
            tracing::warn!(error = error_chain(&error), "cannot remove old backups");
        }
        Ok(())
    }
}

/// Returns the time until the next attempt, after this number of failures in a row.
fn pause(interval: Duration, newest: Option<Time>, failures: u32, now: Time) -> Duration {
    match failures {
        0 => time_until_due(newest, interval, now).clamp(PAUSE_MIN, DIRECTORY_CHECK),
        _ => BACKOFF_MIN.saturating_mul(1 << (failures - 1).min(8)).min(BACKOFF_MAX).min(interval),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_lasts_until_a_backup_is_due_and_grows_with_failures() {
        let (newest, now) = (Time::from_nanoseconds(1_000_000_000), Time::from_nanoseconds(11_000_000_000));

        for (interval, failures, expected) in
            [(30, 0, 20), (5, 0, 1), (3600, 0, 60), (3600, 1, 2), (3600, 3, 8), (3600, 99, 300), (5, 99, 5)]
        {
            let pause = pause(Duration::from_secs(interval), Some(newest), failures, now);

            assert_eq!(pause.as_secs(), expected, "{interval} {failures}");
        }
    }

    #[test]
    fn backups_fail_while_the_manager_does_not_run() {
        let (dir, passphrase_file) = Default::default();
        let schedule = BackupSchedule::new(BackupConfig {
            dir,
            passphrase_file,
            interval: PAUSE_MIN,
            keep: NonZeroUsize::MIN,
        });
        let warning = |manager| schedule.status(manager)?.warning();

        assert!(warning(ManagerState::Locked).unwrap().contains("drover swarm unlock"));
        assert!(
            warning(ManagerState::Failed { reason: "no space" }).unwrap().ends_with("does not run: no space")
        );
        assert_eq!(warning(ManagerState::Running), None);
    }
}
