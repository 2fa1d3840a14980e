//! The change of the passphrase of a target. At each step, the stored passphrase opens all backups.

use backup_repository::{CLUSTER_REPOSITORY, ErrorKind, Repository, SaveOptions, Secret};
use control::Control;
use model::{BackupSecret, BackupTarget};

use crate::storage::{passphrase, read_only, writable};
use crate::{Backups, Error, Progress, Step};

/// The file and the tag of a snapshot with a former passphrase, with which the states of its time stay encrypted.
pub(crate) const PASSPHRASE_FILE: &str = "former-passphrase.txt";

impl Backups {
    /// Makes a passphrase the only one that opens the target. A repetition completes an interrupted change.
    pub async fn change_passphrase(
        &self,
        control: &Control,
        new: &str,
        progress: Progress<'_>,
    ) -> Result<(), Error> {
        let _exclusive = self.passphrase_lock.lock().await;
        let target = control.linearizable_view().await?.backup_target().cloned().ok_or(Error::NoTarget)?;
        if target.is_read_only() {
            return Err(Error::ReadOnly);
        }
        if self.storage.owner(&read_only(&target)).await?.as_ref() != Some(&target.owner) {
            return Err(Error::NotOwner);
        }
        let (current, new) = (passphrase(&target), Secret(new.to_owned()));
        let cluster = self.storage.open(&writable(&target), CLUSTER_REPOSITORY, &current).await?;
        let mut known = self.former_passphrases(&cluster).await?;
        if current != new && !known.contains(&current) {
            let _shared = self.cluster_lock.read().await;
            let options = SaveOptions { tags: [PASSPHRASE_FILE.to_owned()].into(), ..SaveOptions::default() };
            self.storage
                .save_bytes(&cluster, PASSPHRASE_FILE, current.0.clone().into_bytes(), options)
                .await?;
        }
        known.insert(0, current);
        for name in self.repository_names(&target).await? {
            progress(Step {
                subject: name.clone(),
                action: "adding the passphrase".into(),
                ..Step::default()
            });
            self.storage.add_passphrase(&self.open_with_any(&target, &name, &known).await?, &new).await?;
        }
        control.set_backup_passphrase(&target, BackupSecret(new.0.clone())).await?;
        let changed = BackupTarget { passphrase: BackupSecret(new.0.clone()), ..target };
        // Backups with the former passphrase fail after this, and create no further repository with it.
        self.keep_only_passphrase(control, &changed, &cluster).await?;
        known.push(new);
        for name in
            self.repository_names(&changed).await?.into_iter().filter(|name| name != CLUSTER_REPOSITORY)
        {
            progress(Step {
                subject: name.clone(),
                action: "removing other passphrases".into(),
                ..Step::default()
            });
            self.keep_only_passphrase(control, &changed, &self.open_with_any(&changed, &name, &known).await?)
                .await?;
        }
        Ok(())
    }

    /// Fails if another manager has stored a later passphrase, whose keys this would remove.
    async fn keep_only_passphrase(
        &self,
        control: &Control,
        target: &BackupTarget,
        repository: &Repository,
    ) -> Result<(), Error> {
        // The repository may have been created meanwhile.
        self.storage.add_passphrase(repository, &passphrase(target)).await?;
        if control
            .linearizable_view()
            .await?
            .backup_target()
            .is_none_or(|it| it.passphrase != target.passphrase)
        {
            return Err(Error::PassphraseChanged);
        }
        Ok(self.storage.remove_other_passphrases(repository, &passphrase(target)).await?)
    }

    /// Returns the former passphrases in the cluster's repository, newest first.
    pub(crate) async fn former_passphrases(&self, cluster: &Repository) -> Result<Vec<Secret>, Error> {
        let mut former = Vec::new();
        for snapshot in self.storage.snapshots(cluster).await?.iter().rev() {
            if snapshot.tags.contains(PASSPHRASE_FILE) {
                let bytes = self.storage.read_bytes(cluster, &snapshot.id, PASSPHRASE_FILE).await?;
                former.push(Secret(String::from_utf8_lossy(&bytes).into_owned()));
            }
        }
        Ok(former)
    }

    async fn repository_names(&self, target: &BackupTarget) -> Result<Vec<String>, Error> {
        let mut names = vec![CLUSTER_REPOSITORY.to_owned()];
        for folder in ["images", "volumes"] {
            names.extend(self.storage.list_repositories(&read_only(target), folder).await?);
        }
        Ok(names)
    }

    async fn open_with_any(
        &self,
        target: &BackupTarget,
        name: &str,
        known: &[Secret],
    ) -> Result<Repository, Error> {
        let mut result = Err(backup_repository::Error::new(ErrorKind::WrongPassphrase, "no passphrase"));
        for passphrase in known {
            result = self.storage.open(&writable(target), name, passphrase).await;
            if !result.as_ref().is_err_and(|error| error.kind == ErrorKind::WrongPassphrase) {
                break;
            }
        }
        Ok(result?)
    }
}
