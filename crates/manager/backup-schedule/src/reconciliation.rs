//! Keeps the records of the newest backups true to the target. The records exist so that a status needs no target.

use std::collections::{BTreeMap, BTreeSet};

use backup_repository::{ErrorKind, SnapshotListing};
use consensus::UpdateError;
use control::Control;
use engine_json::Time;
use model::{BackupRecord, BackupSubject, BackupTarget, SavedBackup, Timestamp};
use store::{Change, View};

use crate::attempt::note_attempt;
use crate::plan::writable_target;
use crate::request::subject_name;
use crate::{Backups, Error, Manifest, records};

impl Backups {
    /// Corrects the records by a listing of the target. Fails if backups have vanished, and requests new ones.
    pub async fn reconcile(&self, control: &Control) -> Result<(), Error> {
        let view = control.linearizable_view().await?;
        let Some(target) = writable_target(&view).cloned() else { return Ok(()) };
        // Only a backup that was recorded before the listing has to be in it.
        let expected = newest_backups(&view);
        drop(view);
        let (mut manifests, unreadable) = self.list_all(&target).await?;
        if !unreadable.is_empty() {
            // The verification reports these.
            return Ok(());
        }
        let newest = manifests.iter().filter(|it| expected.values().any(|backup| backup.id == it.id));
        let repositories =
            BTreeSet::from_iter(newest.flat_map(Manifest::volumes).map(|it| it.repository.clone()));
        for name in repositories {
            let Some(present) = self.present_snapshots(&target, &name).await? else { continue };
            manifests.retain(|it| {
                it.volumes().iter().all(|it| it.repository != name || present.contains(&it.snapshot))
            });
        }
        let mut vanished = Vec::new();
        let correct = |view: &View| {
            let correction = correct(view, &expected, &manifests, control.proposer().now());
            vanished = correction.vanished;
            Ok::<_, UpdateError>(correction.changes)
        };
        control.proposer().update(correct).await?;
        if vanished.is_empty() { Ok(()) } else { Err(Error::Vanished(vanished)) }
    }

    /// Returns the snapshots that a repository lists, or `None` if it is damaged, which the verification reports. Their packs
    /// are not compared with the index, since that would download the whole index at each check.
    async fn present_snapshots(
        &self,
        target: &BackupTarget,
        name: &str,
    ) -> Result<Option<BTreeSet<String>>, Error> {
        let repository = match self.repository(target, name).await {
            Err(Error::Repository(error)) if error.kind == ErrorKind::NotFound => {
                return Ok(Some(BTreeSet::new()));
            }
            Err(Error::Repository(error))
                if matches!(error.kind, ErrorKind::Damaged | ErrorKind::WrongPassphrase) =>
            {
                return Ok(None);
            }
            opened => opened?,
        };
        let SnapshotListing { readable, unreadable } = self.storage.snapshot_listing(&repository).await?;
        Ok(Some(readable.into_iter().map(|snapshot| snapshot.id).chain(unreadable).collect()))
    }

    /// Does so periodically. A target that cannot be listed gets a backup of the state, whose failure is the problem.
    pub(crate) async fn check_target(&self, control: &Control) -> Result<(), UpdateError> {
        let Err(error) = self.reconcile(control).await else { return Ok(()) };
        tracing::warn!(error = format::error_chain(&error), "the check of the backup target has failed");
        let request = |view: &View| {
            let mut record = view.backup_record_or_new(&BackupSubject::State);
            let is_idle = record.requested_at.is_none() && record.error.is_none();
            record.requested_at = Some(control.proposer().now());
            let is_needed =
                is_idle && matches!(error, Error::Repository(_)) && writable_target(view).is_some();
            Ok::<_, UpdateError>(Vec::from_iter(is_needed.then(|| Change::Put(record.into()))))
        };
        control.proposer().update(request).await.map(drop)
    }
}

#[derive(Default)]
struct Correction {
    changes: Vec<Change>,
    /// The subjects whose newest backups are lost.
    vanished: Vec<String>,
}

fn newest_backups(view: &View) -> BTreeMap<BackupSubject, SavedBackup> {
    let records = view.backup_records().filter(|record| record.subject != BackupSubject::Verification);
    records.filter_map(|record| Some((record.subject.clone(), record.newest.clone()?))).collect()
}

/// Replaces each expected backup that is not listed by the newest one that is. If that is older, the backup has vanished.
fn correct(
    view: &View,
    expected: &BTreeMap<BackupSubject, SavedBackup>,
    manifests: &[Manifest],
    now: Timestamp,
) -> Correction {
    let mut correction = Correction::default();
    for (subject, backup) in expected {
        let mut record = view.backup_record_or_new(subject);
        if record.newest.as_ref() != Some(backup) || manifests.iter().any(|it| it.id == backup.id) {
            continue;
        }
        let mut own = manifests.iter().rev().filter(|it| !it.is_foreign);
        record.newest = own.find_map(|manifest| records::saved(manifest, subject));
        if record.newest.as_ref().is_none_or(|newest| newest.instant < backup.instant) {
            record.requested_at.get_or_insert(now);
            let instant = Time::from(backup.instant).to_fixed_width();
            correction.vanished.push(format!("{} of {instant:.19}Z", subject_name(subject, view)));
        }
        correction.changes.push(Change::Put(record.into()));
    }
    if !correction.vanished.is_empty() {
        let mut record: BackupRecord = view.backup_record_or_new(&BackupSubject::Verification);
        note_attempt(&mut record, now, Some(&Error::Vanished(correction.vanished.clone()).to_string()));
        correction.changes.push(Change::Put(record.into()));
    }
    correction
}

#[cfg(test)]
mod tests {
    use testkit::notation::NOW;

    use super::*;
    use crate::samples::{copy, manifest};

    #[test]
    fn backup_has_vanished_unless_it_or_a_later_one_is_listed() {
        let subject = copy("data", 1).subject();
        for (listed, newest, has_vanished) in [
            ("b 03-02T00 r/2, c 03-03T00 r/3", Some("b"), false),
            ("c 03-03T00 r/3", Some("c"), false),
            ("a 03-01T00 r/1, s 03-03T00 state", Some("a"), true),
            ("s 03-03T00 state", None, true),
        ] {
            let mut view = testkit::notation::parse("cluster");
            let recorded = records::saved(&manifest("b 03-02T00 r/2"), &subject);
            view.apply_unchecked(&Change::Put(
                BackupRecord { newest: recorded, ..BackupRecord::new(subject.clone()) }.into(),
            ));
            let manifests = Vec::from_iter(listed.split(", ").map(manifest));
            assert!(correct(&view, &BTreeMap::new(), &manifests, NOW).changes.is_empty());

            for change in correct(&view, &newest_backups(&view), &manifests, NOW).changes {
                view.apply_unchecked(&change);
            }

            let record = view.backup_record_or_new(&subject);
            assert_eq!(record.newest.map(|it| it.id).as_deref(), newest, "{listed}");
            assert_eq!(record.requested_at.is_some(), has_vanished, "{listed}");
            assert_eq!(view.backup_record_or_new(&BackupSubject::Verification).error.is_some(), has_vanished);
        }
    }
}
