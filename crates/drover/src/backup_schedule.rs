//! Scheduled backups of the cluster state, while this host is a manager.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, anyhow};
use backup::{Backup, Directory, Passphrase, time_until_due};
use docker_api::{LocalState, Membership};
use engine_json::Time;
use membership::Member;
use prometheus_text::{Encoder, MetricType};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::config::BackupConfig;

/// The interval between checks whether this host is a manager.
const MEMBERSHIP_CHECK: Duration = Duration::from_secs(1);
/// The longest time between two listings of the directory. The wall clock may jump, and files may be removed.
const DIRECTORY_CHECK: Duration = Duration::from_secs(60);
/// The pause after the first failure, which doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_secs(2);
const BACKOFF_MAX: Duration = Duration::from_secs(5 * 60);

/// The scheduled backups of this host.
pub struct BackupSchedule {
    config: BackupConfig,
    /// `None` while this host is not a manager.
    status: watch::Sender<Option<Status>>,
}

#[derive(Debug, Clone, Default)]
struct Status {
    /// The time of the newest backup in the directory.
    newest: Option<Time>,
    /// The reason why the last attempt has failed, until one succeeds.
    error: Option<String>,
    /// The number of attempts that have failed in a row.
    failures: u32,
}

impl BackupSchedule {
    pub fn new(config: BackupConfig) -> Self {
        Self { config, status: watch::Sender::default() }
    }

    /// Makes backups until it is dropped.
    pub async fn run(&self, member: &Member) -> Infallible {
        let mut next_check = Instant::now();
        loop {
            let membership = member.membership();
            let status = self.status.borrow().clone();
            let is_manager = match membership.state {
                LocalState::Locked => true,
                LocalState::Error => status.is_some(),
                LocalState::Inactive | LocalState::Pending | LocalState::Active => {
                    membership.control.is_some()
                }
            };
            if !is_manager {
                self.status.send_replace(None);
            } else if status.is_none() || next_check <= Instant::now() {
                let mut status = status.unwrap_or_default();
                let pause = self.check(&membership, &mut status).await;
                next_check = Instant::now() + pause;
                self.status.send_replace(Some(status));
            }
            sleep(MEMBERSHIP_CHECK).await;
        }
    }

    /// Makes a backup if one is due, and returns the time until the next check.
    async fn check(&self, membership: &Membership, status: &mut Status) -> Duration {
        let Err(error) = self.back_up_if_due(membership, &mut status.newest).await else {
            (status.error, status.failures) = (None, 0);
            return time_until_due(status.newest, self.config.interval, Time::now()).min(DIRECTORY_CHECK);
        };
        let error = format!("{error:#}");
        if status.error.as_ref() != Some(&error) {
            tracing::error!(%error, "the scheduled backup has failed; retrying");
        }
        status.error = Some(error);
        if membership.control.is_none() {
            // The warning ends as soon as the manager runs.
            return Duration::ZERO;
        }
        status.failures += 1;
        BACKOFF_MIN
            .saturating_mul(1 << (status.failures - 1).min(8))
            .min(BACKOFF_MAX)
            .min(self.config.interval)
    }

    async fn back_up_if_due(&self, membership: &Membership, newest: &mut Option<Time>) -> anyhow::Result<()> {
        let control =
            membership.control.as_ref().ok_or_else(|| match membership.state == LocalState::Locked {
                true => anyhow!("this manager is locked: run `drover swarm unlock`"),
                false => anyhow!("this manager does not run: {}", membership.error),
            })?;
        // The local view is empty until a manager that starts or joins has applied its log.
        let view = match control.view() {
            view if view.cluster().is_some() => view,
            _ => control.linearizable_view().await.context("read the cluster state")?,
        };
        let cluster = view.cluster().context("this manager does not know its cluster yet")?;
        let directory = Directory::new(file_system::real(), &self.config.dir, cluster.id);
        let listed = directory.clone();
        *newest = spawn_blocking(move || listed.newest(Time::now())).await??;
        if !time_until_due(*newest, self.config.interval, Time::now()).is_zero() {
            return Ok(());
        }
        let view = control.linearizable_view().await.context("read the cluster state")?;
        let (backup, config) = (Backup::new(view, Time::now()), self.config.clone());
        let created_at = backup.created_at;
        spawn_blocking(move || save(&backup, &directory, &config)).await??;
        *newest = Some(created_at);
        Ok(())
    }

    /// Returns a warning for `info` while backups fail.
    pub fn warning(&self) -> Option<String> {
        let Status { newest, error, failures: _ } = self.status.borrow().clone()?;
        let newest = newest.map(|time| format!(" (the newest backup is of {time})")).unwrap_or_default();
        Some(format!("scheduled backups fail: {}{newest}", error?))
    }

    /// Writes the metrics of backups, on managers.
    pub fn write_metrics(&self, encoder: &mut Encoder) {
        let Some(status) = self.status.borrow().clone() else { return };
        let newest = status.newest.map_or(0, |time| time.nanoseconds() / 1_000_000_000);
        for (name, help, value) in [
            (
                "drover_backup_last_success_timestamp_seconds",
                "The time of the newest scheduled backup, or 0 if none is known.",
                newest,
            ),
            (
                "drover_backup_interval_seconds",
                "The configured time between two backups.",
                self.config.interval.as_secs().cast_signed(),
            ),
            ("drover_backup_failing", "1 if the last attempt has failed.", status.error.is_some().into()),
        ] {
            encoder.single(name, MetricType::Gauge, help, value);
        }
    }
}

/// Saves a backup, and removes old ones once it is verified.
fn save(backup: &Backup, directory: &Directory, config: &BackupConfig) -> anyhow::Result<()> {
    let passphrase = Passphrase::read(&config.passphrase_file)
        .with_context(|| format!("read the passphrase file {}", config.passphrase_file.display()))?;
    let path = directory.add(&backup::EncryptedBackup::new(backup, &passphrase), &passphrase)?;
    tracing::info!(path = %path.display(), "backup written and verified");
    if let Err(error) = directory.prune(backup.created_at, config.keep) {
        tracing::warn!(error = format!("{:#}", anyhow!(error)), "cannot remove old backups");
    }
    Ok(())
}
