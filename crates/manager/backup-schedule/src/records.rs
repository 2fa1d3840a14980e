//! The status records of copies that change their node or lose backups; pure.

use model::{BackupRecord, BackupSubject, SavedBackup, Timestamp};
use store::{BackupGroup, Change, Object, View, reconcile_backup_records};

use crate::Manifest;

/// Returns what a record says about a backup, if that has its subject.
pub(crate) fn saved(manifest: &Manifest, subject: &BackupSubject) -> Option<SavedBackup> {
    let size_bytes = match subject {
        BackupSubject::Volume { name, .. } => manifest.volume(name)?.size_bytes,
        BackupSubject::State | BackupSubject::Verification => {
            manifest.state().map(|_| manifest.size_bytes())?
        }
    };
    Some(SavedBackup { id: manifest.id.clone(), instant: manifest.instant.into(), size_bytes })
}

/// Returns the changes after which no record names an expired backup.
pub(crate) fn before_expiry(view: &View, expired: &[String], newest: &Manifest) -> Vec<Change> {
    view.backup_records()
        .filter(|record| record.newest.as_ref().is_some_and(|it| expired.contains(&it.id)))
        .map(|record| BackupRecord { newest: saved(newest, &record.subject), ..BackupRecord::clone(record) })
        .map(|record| Change::Put(record.into()))
        .collect()
}

/// Returns the changes that clear the records of volumes. Their requests wait until backups cover them again.
pub(crate) fn before_removal(view: &View, volumes: &[String], now: Timestamp) -> Vec<Change> {
    view.backup_records()
        .filter(|it| matches!(&it.subject, BackupSubject::Volume { name, .. } if volumes.contains(name)))
        .map(|record| BackupRecord {
            meta: record.meta,
            options: record.options.clone(),
            requested_at: Some(now),
            ..BackupRecord::new(record.subject.clone())
        })
        .map(|record| Change::Put(record.into()))
        .collect()
}

/// Returns `true` for a record that a removal has cleared. It may also have removed the backup of a job that ends now.
pub(crate) fn is_cleared(view: &View, record: &BackupRecord) -> bool {
    matches!(record.subject, BackupSubject::Volume { .. })
        && record.newest.is_none()
        && record.requested_at.is_some()
        && !BackupGroup::all(view).iter().flat_map(|it| &it.copies).any(|it| it.subject() == record.subject)
}

/// Returns the next changes of the records.
pub(crate) fn record_changes(view: &View) -> Vec<Change> {
    let mut changes = reconcile_backup_records(view);
    for change in &mut changes {
        if let Change::Put(Object::BackupRecord(record)) = change {
            *change = Change::Put(inherit(view, BackupRecord::clone(record)).into());
        }
    }
    changes
}

/// Completes a new record. The newest backup and the schedule follow a move, a restore and its rollback.
pub(crate) fn inherit(view: &View, mut record: BackupRecord) -> BackupRecord {
    if view.backup_record(&record.subject).is_none()
        && let BackupSubject::Volume { name, .. } = &record.subject
        && let Some(former) = former_record(view, name)
    {
        record.newest.clone_from(&former.newest);
        // A backup right after a move would find no task for its dump. One that has failed is repeated at once.
        record.attempted_at = former.attempted_at.filter(|_| former.failures == 0);
    }
    record
}

/// Returns the record of the only copy that has left a binding, if it has a backup, and only one copy has entered.
fn former_record<'a>(view: &'a View, volume: &str) -> Option<&'a BackupRecord> {
    let copies = &view.volume_binding(volume)?.copies;
    let subjects = copies.keys().map(|&node| BackupSubject::Volume { name: volume.to_owned(), node });
    let new_count = subjects.filter(|subject| view.backup_record(subject).is_none()).count();
    let mut former = view.backup_records().filter(|record| {
        matches!(&record.subject, BackupSubject::Volume { name, node } if name == volume && !copies.contains_key(node))
    });
    let record = former.next()?;
    (record.newest.is_some() && new_count == 1 && former.next().is_none()).then_some(record)
}

#[cfg(test)]
mod tests {
    use model::{BackupSecret, BackupTarget, Cluster, NodeId, TargetLocation};
    use testkit::notation::{id_bits, parse};

    use super::*;
    use crate::samples::manifest;

    #[test]
    fn no_record_names_a_backup_that_is_about_to_be_removed() {
        let subject = BackupSubject::Volume { name: "data".into(), node: NodeId::from_bits(1) };
        let newest = saved(&manifest("a 01-01T00 r/1"), &subject);
        let mut view = parse("cluster");
        view.apply_unchecked(&Change::Put(
            BackupRecord { newest, ..BackupRecord::new(subject.clone()) }.into(),
        ));
        let (next, now) = (manifest("n 01-02T00 r/2"), Timestamp::default());

        for (changes, expected) in [
            (before_expiry(&view, &["a".to_owned()], &next), Some("n")),
            (before_expiry(&view, &["b".to_owned()], &next), Some("a")),
            (before_removal(&view, &["data".to_owned()], now), None),
            (before_removal(&view, &["other".to_owned()], now), Some("a")),
        ] {
            let mut view = view.clone();
            for change in &changes {
                view.apply_unchecked(change);
            }

            let record = view.backup_record_or_new(&subject);
            assert_eq!(record.newest.as_ref().map(|it| it.id.as_str()), expected);
            assert_eq!(is_cleared(&view, &record), expected.is_none());
        }
    }

    #[test]
    fn newest_backup_and_its_time_follow_the_binding() {
        let [from, to] = ["a", "b"].map(|name| NodeId::from_bits(id_bits(name)));
        for (copies, expected) in
            [("b:y=db.1", true), ("a:x=db.1 b:y=db.2", false), ("c:z=db.1 b:y=db.2", false)]
        {
            let mut view = parse(&format!("cluster | node a | node b down | node c | bound data {copies}"));
            let target =
                BackupTarget::new(TargetLocation::Directory("/b".into()), BackupSecret("secret".into()));
            let cluster = Cluster { backup_target: Some(target), ..Cluster::clone(view.cluster().unwrap()) };
            let mut record = BackupRecord::new(BackupSubject::Volume { name: "data".into(), node: from });
            record.newest =
                Some(SavedBackup { id: "a1".into(), instant: Timestamp::default(), size_bytes: 1 });
            record.attempted_at = Some(Timestamp::default());
            view.apply_unchecked(&Change::Put(cluster.into()));
            view.apply_unchecked(&Change::Put(record.into()));

            for change in record_changes(&view) {
                view.apply_unchecked(&change);
            }

            assert_eq!(view.newest_backup("data", to).is_some(), expected, "{copies}");
            let moved = view.backup_record_or_new(&BackupSubject::Volume { name: "data".into(), node: to });
            assert_eq!(moved.attempted_at.is_some(), expected, "{copies}");
            assert!(record_changes(&view).is_empty(), "{copies}");
        }
    }
}
