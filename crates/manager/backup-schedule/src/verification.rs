//! The check that the listed backups can be read.

use std::collections::BTreeSet;

use backup_repository::{CLUSTER_REPOSITORY, ErrorKind, Subset};
use consensus::UpdateError;
use control::Control;
use format::error_chain;
use model::{BackupRecord, BackupSubject, BackupTarget, SavedBackup, Timestamp};
use store::{Change, View};

use crate::attempt::note_attempt;
use crate::damage::check_newest;
use crate::plan::WEEK;
use crate::retention::{Snapshots, named};
use crate::storage::{passphrase, read_only, writable};
use crate::{Backups, Error, Outcome, Progress, Step};

/// The number of weeks in which scheduled verifications read all data.
const PART_COUNT: u32 = 8;

/// The result for each repository.
type Results = Vec<(String, Result<(), Error>)>;

impl Backups {
    /// Reads all data of the backups of a stack, or of all backups. Returns an outcome for each repository.
    pub async fn verify(
        &self,
        control: &Control,
        stack: Option<&str>,
        progress: Progress<'_>,
    ) -> Result<Vec<Outcome>, Error> {
        let results = self.verify_subset(control, stack, Subset::ALL, progress).await?;
        let outcomes = results.into_iter().map(|(subject, result)| Outcome {
            subject,
            error: result.err().map(|error| error_chain(&error)),
        });
        Ok(outcomes.collect())
    }

    /// Reads the part of this week.
    pub(crate) async fn verify_part(&self, control: &Control) -> Result<(), Error> {
        let week = control.proposer().now().duration_since(Timestamp::default()).as_secs() / WEEK.as_secs();
        let subset = Subset { index: u32::try_from(week).unwrap_or(0), count: PART_COUNT };
        self.verify_subset(control, None, subset, &|_| {}).await.map(drop)
    }

    async fn verify_subset(
        &self,
        control: &Control,
        stack: Option<&str>,
        subset: Subset,
        progress: Progress<'_>,
    ) -> Result<Results, Error> {
        self.reconcile(control).await?;
        let view = control.linearizable_view().await?;
        let target = view.backup_target().ok_or(Error::NoTarget)?.clone();
        let damaged = view.backup_record_or_new(&BackupSubject::Verification).damaged;
        drop(view);
        let mut results = Results::new();
        for (name, snapshots) in self.required(&control.view(), &target, stack).await? {
            // A part may miss the known damage.
            let subset = if damaged.contains(&name) { Subset::ALL } else { subset };
            let result = self.check(&target, &name, &snapshots, subset, progress).await;
            results.push((name, result));
        }
        let store = |view: &View| {
            let mut record = view.backup_record_or_new(&BackupSubject::Verification);
            note(&mut record, &results, stack, control.proposer().now());
            let is_current = view.backup_target().is_some_and(|it| it.location == target.location);
            Ok::<_, UpdateError>(Vec::from_iter(is_current.then(|| Change::Put(record.into()))))
        };
        control.proposer().update(store).await?;
        Ok(results)
    }

    /// Returns the snapshots that the backups of a stack need, or all backups.
    async fn required(
        &self,
        view: &View,
        target: &BackupTarget,
        stack: Option<&str>,
    ) -> Result<Snapshots, Error> {
        self.cache.send_modify(|manifests| manifests.clear());
        let mut manifests = self.list(target).await?;
        if let Some(stack) = stack {
            manifests.retain(|it| it.volumes().iter().any(|volume| volume.stacks(view).contains(stack)));
            if manifests.is_empty() {
                return Err(Error::NoBackup(stack.to_owned()));
            }
        }
        let mut required = named(&manifests);
        required.entry(CLUSTER_REPOSITORY.to_owned()).or_default();
        Ok(required)
    }

    async fn check(
        &self,
        target: &BackupTarget,
        name: &str,
        required: &BTreeSet<String>,
        subset: Subset,
        progress: Progress<'_>,
    ) -> Result<(), Error> {
        // Only a writer takes the lock that excludes pruning.
        let address = if target.is_read_only() { read_only(target) } else { writable(target) };
        let repository = self.storage.open(&address, name, &passphrase(target)).await?;
        let report = |read: backup_repository::Progress| {
            let (done_bytes, total_bytes) = (read.done_bytes, read.total_bytes.unwrap_or(0));
            progress(Step { subject: name.to_owned(), action: "verifying".into(), done_bytes, total_bytes });
        };
        let lost = self.storage.inspect(&repository, required.clone()).await?.incomplete;
        if !lost.is_empty() {
            // Retention may have removed their manifests meanwhile.
            check_newest(&self.list(target).await?, name, &lost)?;
        }
        self.storage.check(&repository, subset, &report).await?;
        if name != CLUSTER_REPOSITORY {
            return Ok(());
        }
        let unreadable = self.listing(target).await?.unreadable.pop();
        unreadable.map_or(Ok(()), |it| Err(Error::UnreadableManifest(it.snapshot)))
    }
}

/// Adds results to the record. The success of one stack says nothing about the others.
fn note(record: &mut BackupRecord, results: &Results, stack: Option<&str>, now: Timestamp) {
    let mut errors = Vec::new();
    for (name, result) in results {
        let Err(error) = result else {
            record.damaged.remove(name);
            continue;
        };
        if matches!(error, Error::Repository(error) if error.kind == ErrorKind::Damaged)
            || matches!(error, Error::Incomplete(_))
        {
            record.damaged.insert(name.clone());
        } else if matches!(error, Error::UnreadableManifest(_)) {
            // The repository has passed, and needs no further repair.
            record.damaged.remove(name);
        }
        errors.push(format!("{name}: {}", error_chain(error)));
    }
    if !errors.is_empty() {
        note_attempt(record, now, Some(&errors.join("; ")));
    } else if stack.is_none() {
        note_attempt(record, now, None);
        record.damaged.clear();
        record.newest = Some(SavedBackup { id: String::new(), instant: now, size_bytes: 0 });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_remembered_until_its_repository_passes() {
        let mut record = BackupRecord::new(BackupSubject::Verification);

        for (name, failure, stack, expected) in [
            ("a", Some(ErrorKind::Unreachable), None, (1, 0)),
            ("a", Some(ErrorKind::Damaged), None, (2, 1)),
            ("a", Some(ErrorKind::Unreachable), None, (3, 1)),
            ("b", None, Some("shop"), (3, 1)),
            ("a", None, None, (0, 0)),
        ] {
            let result = failure
                .map_or(Ok(()), |kind| Err(Error::from(backup_repository::Error::new(kind, "failed"))));

            note(&mut record, &vec![(name.to_owned(), result)], stack, Timestamp(1));

            assert_eq!((record.failures, record.damaged.len()), expected, "{name} {failure:?}");
        }
    }
}
