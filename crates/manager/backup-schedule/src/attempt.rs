//! The execution of a job on the leader: the commit of its backup, the removal of old ones, and its record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::Duration;

use backup_repository::{CLUSTER_REPOSITORY, Repository, SaveOptions, Snapshot};
use consensus::UpdateError;
use control::Control;
use engine_json::Time;
use format::error_chain;
use model::{BackupRecord, BackupSubject, BackupTarget, Timestamp};
use node_client::NodeClient;
use store::{Change, View};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::group::{has_outdated_dump, is_bound};
use crate::handle::{Listing, MANIFEST_FILE};
use crate::plan::{Job, Work};
use crate::retention::{self, GARBAGE_AGE, Rule};
use crate::storage::{passphrase, read_only, writable};
use crate::tombstone::Reason;
use crate::{Backups, Content, Error, Manifest, Step, ownership, records, run};

/// The time limit of a job, within which its snapshots do not count as garbage.
const HOURS_MAX: u64 = GARBAGE_AGE.as_secs() / 3600 - 1;
/// The pause after a result that could not be stored, and between two checks whether a job is superseded.
const POLL: Duration = Duration::from_secs(1);

/// An attempt of a job.
pub(crate) struct Attempt<'a> {
    pub backups: &'a Backups,
    pub control: &'a Control,
    pub nodes: &'a NodeClient,
    pub target: BackupTarget,
    /// The term in which this manager leads.
    pub term: u64,
    pub started_at: Timestamp,
    pub job: Job,
    /// The manifest whose write has begun. It may arrive even after an error.
    pub sent: OnceLock<Manifest>,
    /// The repositories that it has opened, by name. Opening one takes three requests.
    pub opened: Mutex<BTreeMap<String, Repository>>,
}

impl Attempt<'_> {
    /// Runs until the result is stored, or the leader, the target, a bound copy or a dump command changes.
    pub async fn execute(self) {
        let superseded = async {
            loop {
                sleep(POLL).await;
                let view = self.control.view();
                let is_outdated =
                    matches!(&self.job.work, Work::Group(group) if has_outdated_dump(group, &view));
                if is_outdated || self.has_replaced_copy(&view) || !self.is_current(&view) {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            () = superseded => {}
            () = self.work_and_record() => {}
        }
        self.backups
            .steps
            .send_modify(|steps| steps.retain(|subject, _| !self.job.subjects.contains_key(subject)));
    }

    fn is_current(&self, view: &View) -> bool {
        let status = self.control.proposer().status();
        status.is_leader() && status.term == self.term && view.backup_target() == Some(&self.target)
    }

    fn has_replaced_copy(&self, view: &View) -> bool {
        matches!(&self.job.work, Work::Group(group) if !is_bound(group, view))
    }

    async fn work_and_record(&self) {
        let (manifest, error) = match with_time_limit(self.work()).await {
            Ok(None) => return,
            Ok(Some(manifest)) => {
                let missing = manifest.state().map(|state| state.missing_images.clone());
                (Some(manifest), missing.filter(|names| !names.is_empty()).map(Error::MissingImages))
            }
            Err(error) => (None, Some(error)),
        };
        self.backups.lacking_space.send_modify(|subjects| {
            subjects.retain(|subject| !self.job.subjects.contains_key(subject));
            if error.as_ref().is_some_and(Error::is_full_target) {
                subjects.extend(self.job.subjects.keys().cloned());
            }
        });
        let error = error.map(|error| error_chain(&error));
        if error.is_some() {
            tracing::error!(subjects = ?self.job.subjects.keys(), error, "a backup has failed; retrying");
        }
        let record =
            |view: &View| Ok::<_, UpdateError>(self.records(view, manifest.as_ref(), error.as_deref()));
        while let Err(error) = self.control.proposer().update(record).await {
            tracing::warn!(%error, "cannot store the result of a backup; retrying");
            sleep(POLL).await;
        }
    }

    /// Returns the new backup. A verification stores its result itself.
    async fn work(&self) -> Result<Option<Manifest>, Error> {
        self.confirm().await?;
        match &self.job.work {
            Work::Group(group) => self.save_group(group).await.map(Some),
            Work::State => self.save_state().await.map(Some),
            Work::Verification => self.backups.verify_part(self.control).await.map(|()| None),
        }
    }

    fn records(&self, view: &View, manifest: Option<&Manifest>, error: Option<&str>) -> Vec<Change> {
        // After a move or a restore the requests remain, for the groups as they are now.
        if !self.is_current(view) || (error.is_some() && self.has_replaced_copy(view)) {
            return Vec::new();
        }
        // The backoff counts from the end of an attempt.
        let time = if error.is_some() { self.control.proposer().now() } else { self.started_at };
        let mut changes = Vec::new();
        for (subject, answered) in &self.job.subjects {
            let mut record = view.backup_record_or_new(subject);
            note_attempt(&mut record, time, error);
            record.requested_at = record.requested_at.filter(|time| Some(*time) != *answered);
            if let Some(manifest) = manifest
                && !records::is_cleared(view, &record)
            {
                record.newest = records::saved(manifest, subject);
            }
            changes.push(Change::Put(record.into()));
        }
        changes
    }

    pub fn report(&self, step: Step) {
        if let Some(subject) = self.job.subjects.keys().next() {
            self.backups.steps.send_modify(|steps| drop(steps.insert(subject.clone(), step)));
        }
    }

    /// Checks that this cluster still owns the target, and this manager still leads it. Returns the current view.
    pub async fn confirm(&self) -> Result<View, Error> {
        let owner = self.backups.storage.owner(&read_only(&self.target)).await?;
        if owner.as_ref() != Some(&self.target.owner) {
            return Err(Error::NotOwner);
        }
        let view = self.control.linearizable_view().await.map_err(Error::Read)?;
        if self.is_current(&view) { Ok(view) } else { Err(Error::Superseded) }
    }

    /// Returns a repository for writing.
    pub async fn open(&self, name: &str) -> Result<Repository, Error> {
        let mut opened = self.opened.lock().await;
        if let Some(repository) = opened.get(name) {
            return Ok(repository.clone());
        }
        let (target, passphrase) = (writable(&self.target), passphrase(&self.target));
        let repository = self.backups.storage.open_or_create(&target, name, &passphrase).await?;
        Ok(opened.entry(name.to_owned()).or_insert(repository).clone())
    }

    pub async fn listing(&self) -> Result<Listing, Error> {
        self.backups.listing_in(&self.target, &self.open(CLUSTER_REPOSITORY).await?).await
    }

    /// Repairs a repository that is known or found to be damaged, so that a new snapshot refers to no damaged data.
    /// Returns `true` in that case: its former snapshots must not be reused.
    pub async fn repair_if_damaged(
        &self,
        repository: &Repository,
        reused: BTreeSet<String>,
    ) -> Result<bool, Error> {
        let damaged = self.control.view().backup_record_or_new(&BackupSubject::Verification).damaged;
        if !damaged.contains(&repository.name) {
            let found = self.backups.storage.inspect(repository, reused).await?;
            if !found.has_wrong_index && found.incomplete.is_empty() {
                return Ok(false);
            }
            crate::record_damage(self.control, &self.target, &repository.name).await?;
        }
        self.report(Step { subject: repository.name.clone(), action: "repairing".into(), ..Step::default() });
        let _exclusive = self.lock(repository).await;
        self.backups.storage.repair(repository).await?;
        Ok(true)
    }

    async fn lock(&self, repository: &Repository) -> Option<tokio::sync::RwLockWriteGuard<'_, ()>> {
        if repository.name == CLUSTER_REPOSITORY {
            Some(self.backups.cluster_lock.write().await)
        } else {
            None
        }
    }

    /// Saves a file in the cluster's repository, and reads it back.
    pub async fn save_file(&self, name: &str, content: Vec<u8>) -> Result<Snapshot, Error> {
        let cluster = self.open(CLUSTER_REPOSITORY).await?;
        let storage = &self.backups.storage;
        let _shared = self.backups.cluster_lock.read().await;
        let options = SaveOptions { tags: [name.to_owned()].into(), ..SaveOptions::default() };
        let snapshot = storage.save_bytes(&cluster, name, content.clone(), options).await?;
        if storage.read_bytes(&cluster, &snapshot.id, name).await? != content {
            return Err(Error::MissingSnapshot { repository: cluster.name, snapshot: snapshot.id });
        }
        Ok(snapshot)
    }

    /// Makes a backup exist, if this manager finds all its snapshots. A node may have mounted another directory.
    pub async fn commit(&self, instant: Time, content: Content) -> Result<Manifest, Error> {
        let manifest = Manifest {
            id: run::format_id(rand::random()),
            run: self.run_id().await?,
            cluster: self.control.view().cluster().ok_or(Error::NoCluster)?.id.to_string(),
            writer: ownership::writer(&self.target.owner).to_owned(),
            ..Manifest::new(instant, content)
        };
        for (repository, named) in retention::named([&manifest]) {
            let listed = self.backups.snapshot_ids(&self.open(&repository).await?).await?;
            if let Some(snapshot) = named.difference(&listed).next().cloned() {
                return Err(Error::MissingSnapshot { repository, snapshot });
            }
        }
        let view = self.confirm().await?;
        if self.has_replaced_copy(&view) {
            return Err(Error::Superseded);
        }
        self.sent.get_or_init(|| manifest.clone());
        let file =
            self.save_file(MANIFEST_FILE, serde_json::to_vec(&manifest).expect("all keys are text")).await?;
        // It has just been read back, so the next listing need not read it again.
        self.backups.cache.send_modify(|cache| drop(cache.insert(file.id, manifest.clone())));
        tracing::info!(id = manifest.id, subjects = ?self.job.subjects.keys(), "backup saved in the target");
        Ok(manifest)
    }

    /// Returns the run of this job. A state that follows the backups of volumes ends their run.
    async fn run_id(&self) -> Result<String, Error> {
        if let Some(requested_at) = self.job.run_requested_at {
            return Ok(run::id(requested_at));
        }
        let newest = self.listing().await?.into_manifests().pop();
        Ok(newest.filter(|it| it.state().is_none()).map_or_else(|| run::id(self.started_at), |it| it.run))
    }

    /// Applies the retention to the repositories of a backup that has succeeded, or has found the target full. The next
    /// backup makes up for a failure.
    pub async fn clean_up(
        &self,
        result: &Result<Manifest, Error>,
        rules: &BTreeMap<String, Rule>,
        repositories: &[Repository],
    ) {
        if result.as_ref().is_err_and(|error| !error.is_full_target()) {
            return;
        }
        if let Err(error) = self.remove_old(result.as_ref().ok(), rules, repositories).await {
            tracing::warn!(error = error_chain(&error), "cannot remove old backups");
        }
    }

    /// Returns `true` if another job fails because the target is full.
    fn is_space_awaited(&self) -> bool {
        let view = self.control.view();
        let subjects = self.backups.lacking_space.borrow();
        subjects.iter().any(|subject| {
            !self.job.subjects.contains_key(subject)
                && view.backup_record(subject).is_some_and(|record| record.error.is_some())
        })
    }

    /// Without a `saved` backup, counts from the newest one in the target. On a full target, frees the space at once.
    async fn remove_old(
        &self,
        saved: Option<&Manifest>,
        rules: &BTreeMap<String, Rule>,
        repositories: &[Repository],
    ) -> Result<(), Error> {
        let storage = &self.backups.storage;
        // In this order, nothing that a later leader or owner writes is among the candidates.
        let mut candidates = Vec::new();
        for repository in repositories {
            candidates.push((repository, storage.snapshots(repository).await?));
        }
        let listing = self.listing().await?;
        let view = self.confirm().await?;
        let id = view.cluster().ok_or(Error::NoCluster)?.id.to_string();
        let Some(newest) = saved.or_else(|| retention::newest(&listing, &id, rules)) else { return Ok(()) };
        let mut removal = retention::plan(&listing, newest, rules, self.started_at.into());
        // The job of the copy that has replaced this one may be writing to the same repository.
        let is_full = (saved.is_none() || self.is_space_awaited()) && !self.has_replaced_copy(&view);
        drop(view);
        if is_full {
            removal.include_unused(&listing, newest, self.sent.get());
        }
        if !removal.manifests.is_empty() {
            let expired: Vec<String> =
                removal.manifests.iter().map(|it| listing.manifests[it].id.clone()).collect();
            let advance = |view: &View| Ok::<_, UpdateError>(records::before_expiry(view, &expired, newest));
            self.control.proposer().update(advance).await?;
        }
        let cluster = self.open(CLUSTER_REPOSITORY).await?;
        let manifests = [removal.manifests.as_slice(), listing.obsolete.as_slice()].concat();
        if !manifests.is_empty() {
            storage.forget(&cluster, &manifests).await?;
        }
        let mut required = retention::named([newest]);
        for (repository, snapshots) in candidates {
            let tombstones = retention::expired_tombstones(&listing, &snapshots, self.started_at.into());
            let mut garbage = removal.garbage(&repository.name, snapshots, self.started_at.into());
            self.backups.write_tombstone(&cluster, Reason::Unused, &garbage).await?;
            garbage.extend(tombstones);
            if !garbage.is_empty() || is_full {
                let required = Vec::from_iter(required.remove(&repository.name).unwrap_or_default());
                let _exclusive = self.lock(repository).await;
                storage.forget(repository, &garbage).await?;
                let pruned = if is_full {
                    storage.reclaim(repository, &required).await
                } else {
                    storage.prune(repository, &required).await
                };
                // A verification may hold a lock. The next pruning also removes this data.
                if let Err(error) = pruned {
                    tracing::warn!(repository = repository.name, %error, "cannot remove unused data");
                }
            }
        }
        Ok(())
    }
}

impl Backups {
    pub(crate) async fn snapshot_ids(&self, repository: &Repository) -> Result<BTreeSet<String>, Error> {
        Ok(self.storage.snapshots(repository).await?.into_iter().map(|snapshot| snapshot.id).collect())
    }
}

/// The length of an error in the log, which may have the output of a command.
const ERROR_CHARS_MAX: usize = 2000;

pub(crate) fn note_attempt(record: &mut BackupRecord, time: Timestamp, error: Option<&str>) {
    record.attempted_at = Some(time);
    record.failures = if error.is_some() { record.failures.saturating_add(1) } else { 0 };
    record.error = error.map(|text| text.chars().take(ERROR_CHARS_MAX).collect());
}

async fn with_time_limit<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let result = timeout(Duration::from_secs(HOURS_MAX * 3600), work).await;
    result.unwrap_or(Err(Error::Timeout { hours: HOURS_MAX }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn job_ends_before_its_snapshots_become_garbage() {
        let result = timeout(GARBAGE_AGE, with_time_limit::<()>(std::future::pending())).await;

        assert!(matches!(result, Ok(Err(Error::Timeout { hours: 47 }))));
    }
}
