//! The backup target and the status of backups.

pub(crate) mod coverage;
mod migrations;
mod policy;
pub(crate) mod uncovered;

use std::sync::Arc;
use std::time::Duration;

use model::{
    BackupRecord, BackupRecordId, BackupSchedule, BackupSubject, BackupTarget, TargetAccess, Timestamp,
};

use crate::{Change, Key, View};

/// The time that a due backup has to wait for others, and to complete.
const COMPLETION_TIME: Duration = Duration::from_secs(3600);
/// The number of records that one entry of the log changes.
const CHANGES_MAX: usize = 200;

impl View {
    pub fn backup_target(&self) -> Option<&BackupTarget> {
        self.cluster()?.backup_target.as_ref()
    }

    /// Returns `true` if the cluster was restored and has not been resumed.
    pub fn is_rehearsal(&self) -> bool {
        self.restored_at().is_some()
    }

    /// Returns the time of the restore, until the cluster is resumed.
    pub fn restored_at(&self) -> Option<Timestamp> {
        // State of format 6 has it only in its target.
        let target = self.backup_target().filter(|target| target.access == TargetAccess::Restored);
        self.cluster()?.restored_at.or(target.map(|target| target.set_at))
    }

    pub fn backup_record(&self, subject: &BackupSubject) -> Option<&Arc<BackupRecord>> {
        self.backup_records.get(&BackupRecordId::of_subject(subject))
    }

    /// Returns the record of a subject, to be changed.
    pub fn backup_record_or_new(&self, subject: &BackupSubject) -> BackupRecord {
        self.backup_record(subject)
            .map_or_else(|| BackupRecord::new(subject.clone()), |it| BackupRecord::clone(it))
    }

    /// Returns the newest backup of the copy of a volume on a node.
    pub fn newest_backup(&self, volume: &str, node: model::NodeId) -> Option<&model::SavedBackup> {
        self.backup_record(&BackupSubject::Volume { name: volume.to_owned(), node })?.newest.as_ref()
    }

    pub fn backup_records(&self) -> impl Iterator<Item = &Arc<BackupRecord>> {
        self.backup_records.rows()
    }

    /// Returns the due time of a backup that should have been read back by now. Attempts do not count.
    pub fn backup_overdue_since(
        &self,
        subject: &BackupSubject,
        schedule: &BackupSchedule,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let target = self.backup_target().filter(|target| !target.is_read_only())?;
        let last = match (self.backup_record(subject), subject) {
            (Some(record), _) => record.newest.as_ref().map_or(record.meta.created_at, |it| it.instant),
            (None, BackupSubject::Volume { name, .. }) => self.volume_binding(name)?.meta.updated_at,
            (None, BackupSubject::State | BackupSubject::Verification) => target.set_at,
        };
        schedule.next_after(last.max(target.set_at)).filter(|due| now.duration_since(*due) > COMPLETION_TIME)
    }
}

/// Returns the next changes that give each bound copy a record with its options, and delete those of other copies.
/// The record of a backup stays while its volume has no copy, so that a start on an empty one can be reported.
pub fn reconcile_backup_records(view: &View) -> Vec<Change> {
    let mut changes = Vec::new();
    if view.backup_target().is_none() {
        return changes;
    }
    for binding in view.volume_bindings() {
        for (&node, copy) in &binding.copies {
            if view.id_for_backups(&binding.name, node, copy).is_none() {
                continue;
            }
            let subject = BackupSubject::Volume { name: binding.name.clone(), node };
            let options = policy::Users::of(view, &binding.name, node, copy).options();
            if view.backup_record(&subject).is_none_or(|record| record.options != options) {
                changes.push(Change::Put(
                    BackupRecord { options, ..view.backup_record_or_new(&subject) }.into(),
                ));
            }
        }
    }
    // These come last, because a moved copy takes its options from the former record.
    for record in view.backup_records() {
        let BackupSubject::Volume { name, node } = &record.subject else { continue };
        let copies = || view.volume_binding(name).into_iter().flat_map(|binding| &binding.copies);
        let is_bound = copies().any(|(own, _)| own == node);
        let has_successor = copies().any(|(own, copy)| view.id_for_backups(name, *own, copy).is_some());
        if !is_bound && (has_successor || record.newest.is_none()) {
            changes.push(Change::Delete(Key::BackupRecord(record.id), record.meta.version));
        }
    }
    changes.truncate(CHANGES_MAX);
    changes
}
