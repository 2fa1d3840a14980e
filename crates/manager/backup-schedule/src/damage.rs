//! Backups that cannot be restored.

use std::collections::BTreeSet;

use backup_repository::ErrorKind;
use consensus::UpdateError;
use control::Control;
use engine_json::Time;
use model::{BackupSubject, BackupTarget};
use store::{Change, View};

use crate::attempt::note_attempt;
use crate::retention::named;
use crate::{BackupSelector, Backups, Error, Manifest};

/// A damaged snapshot that has, or may have, a manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    pub snapshot: String,
    /// Unknown if the file of the snapshot itself is damaged.
    pub time: Option<Time>,
}

/// Fails if a user has asked for the newest backup, and an unreadable one may be later than the chosen one.
pub fn check_choice(chosen: &Manifest, at: &BackupSelector, unreadable: &[Unreadable]) -> Result<(), Error> {
    if *at == BackupSelector::Newest
        && unreadable.iter().any(|it| it.time.is_none_or(|time| time > chosen.instant))
    {
        return Err(Error::NewestUnknown { id: chosen.id.clone(), instant: chosen.instant });
    }
    Ok(())
}

/// Reports a repository as a problem, and makes backups repair it, until it passes a verification.
pub async fn record_damage(control: &Control, target: &BackupTarget, repository: &str) -> Result<(), Error> {
    let store = |view: &View| {
        let mut record = view.backup_record_or_new(&BackupSubject::Verification);
        let is_new = view.backup_target().is_some_and(|it| it.location == target.location)
            && record.damaged.insert(repository.to_owned());
        let error = format!("{repository}: a backup or a restore has found damage");
        note_attempt(&mut record, control.proposer().now(), Some(&error));
        Ok::<_, UpdateError>(Vec::from_iter(is_new.then(|| Change::Put(record.into()))))
    };
    control.proposer().update(store).await?;
    Ok(())
}

impl Backups {
    /// Returns the ids of those backups that lack data. Wrong content shows only after a repair.
    pub async fn incomplete(
        &self,
        target: &BackupTarget,
        manifests: &[Manifest],
    ) -> Result<BTreeSet<String>, Error> {
        let mut ids = BTreeSet::new();
        for (name, snapshots) in named(manifests) {
            let lost = match self.repository(target, &name).await {
                Ok(repository) => self.storage.inspect(&repository, snapshots).await?.incomplete,
                Err(Error::Repository(error))
                    if matches!(
                        error.kind,
                        ErrorKind::Damaged | ErrorKind::NotFound | ErrorKind::WrongPassphrase
                    ) =>
                {
                    snapshots
                }
                Err(error) => return Err(error),
            };
            if !lost.is_empty() {
                // They may have been removed since the listing.
                ids.extend(needing(&self.list(target).await?, &lost));
            }
        }
        Ok(ids)
    }
}

/// Returns the ids of the backups that need any of some snapshots.
fn needing(manifests: &[Manifest], snapshots: &BTreeSet<String>) -> Vec<String> {
    let found = manifests.iter().filter(|it| it.snapshots().iter().any(|(_, id)| snapshots.contains(*id)));
    found.map(|it| it.id.clone()).collect()
}

/// Fails unless the newest backup in a repository is complete. Nothing can be done about older ones.
pub(crate) fn check_newest(
    manifests: &[Manifest],
    repository: &str,
    lost: &BTreeSet<String>,
) -> Result<(), Error> {
    let own = manifests.iter().filter(|it| it.snapshots().iter().any(|(name, _)| *name == repository));
    let ids = needing(manifests, lost);
    if own.max_by_key(|it| it.instant).is_some_and(|newest| ids.contains(&newest.id)) {
        return Err(Error::Incomplete(ids));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{manifest, time};

    #[test]
    fn older_backup_replaces_an_unreadable_one_only_on_request() {
        for (written, at, is_accepted) in [
            (Some("03-01T00"), BackupSelector::Newest, true),
            (Some("03-03T00"), BackupSelector::Newest, false),
            (None, BackupSelector::Newest, false),
            (None, BackupSelector::Id("a".into()), true),
            (Some("03-03T00"), BackupSelector::Time(time("03-04T00")), true),
        ] {
            let unreadable = [Unreadable { snapshot: "1".into(), time: written.map(time) }];

            let result = check_choice(&manifest("a 03-02T00"), &at, &unreadable);

            assert_eq!(result.is_ok(), is_accepted, "{written:?} {at:?}");
        }
    }

    #[test]
    fn verification_names_incomplete_backups_until_a_complete_one_follows() {
        let manifests =
            ["a 03-01T00 r/1", "b 03-02T00 r/1", "c 03-03T00 other/2", "d 03-04T00 r/3"].map(manifest);
        let lost = BTreeSet::from(["1".to_owned()]);

        let before = check_newest(&manifests[..3], "r", &lost);

        assert!(matches!(before, Err(Error::Incomplete(ids)) if ids == ["a", "b"]));
        check_newest(&manifests, "r", &lost).unwrap();
    }
}
