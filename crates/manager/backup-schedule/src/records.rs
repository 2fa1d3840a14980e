//! The status records of copies whose replicas have changed their node; pure.

use model::{BackupSubject, SavedBackup};
use store::{Change, Object, View, reconcile_backup_records};

/// Returns the next changes of the records. The newest backup follows a move, a restore and its rollback.
pub(crate) fn record_changes(view: &View) -> Vec<Change> {
    let mut changes = reconcile_backup_records(view);
    for change in &mut changes {
        if let Change::Put(Object::BackupRecord(record)) = change
            && view.backup_record(&record.subject).is_none()
            && let BackupSubject::Volume { name, .. } = &record.subject
            && let Some(newest) = former_backup(view, name)
        {
            let mut record = model::BackupRecord::clone(record);
            record.newest = Some(newest);
            *change = Change::Put(record.into());
        }
    }
    changes
}

/// Returns the newest backup of the only copy that has left a binding, if only one has entered it.
fn former_backup(view: &View, volume: &str) -> Option<SavedBackup> {
    let copies = &view.volume_binding(volume)?.copies;
    let subjects = copies.keys().map(|&node| BackupSubject::Volume { name: volume.to_owned(), node });
    let new_count = subjects.filter(|subject| view.backup_record(subject).is_none()).count();
    let mut former = view.backup_records().filter(|record| {
        matches!(&record.subject, BackupSubject::Volume { name, node } if name == volume && !copies.contains_key(node))
    });
    let newest = former.next()?.newest.clone();
    newest.filter(|_| new_count == 1 && former.next().is_none())
}

#[cfg(test)]
mod tests {
    use model::{BackupRecord, BackupSecret, BackupTarget, Cluster, NodeId, TargetLocation, Timestamp};
    use testkit::notation::{id_bits, parse};

    use super::*;

    #[test]
    fn newest_backup_follows_the_binding() {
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
            view.apply_unchecked(&Change::Put(cluster.into()));
            view.apply_unchecked(&Change::Put(record.into()));

            for change in record_changes(&view) {
                view.apply_unchecked(&change);
            }

            assert_eq!(view.newest_backup("data", to).is_some(), expected, "{copies}");
            assert!(record_changes(&view).is_empty(), "{copies}");
        }
    }
}
