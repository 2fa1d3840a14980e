//! Which cluster writes to a target: the one whose token is in the marker.
//!
//! A token is a random word and the ids of the managers at that time, by which a cluster recognizes a token that it no
//! longer stores. A restored cluster has the id of the original, but none of its managers, and gets another word.

use std::collections::BTreeMap;

use backup::Passphrase;
use backup_repository::{CLUSTER_REPOSITORY, ErrorKind};
use engine_json::Time;
use model::{BackupTarget, Role, TargetAccess, Timestamp};
use store::View;

use crate::storage::{passphrase, read_only, writable};
use crate::{Backups, Error, Manifest};

impl Backups {
    /// Checks a target, and returns it with the owner and the access that the cluster has to store. A target without an
    /// owner is initialized and claimed; that of another cluster is only read. A rehearsal claims only an empty one.
    pub async fn prepare(&self, target: BackupTarget, view: &View) -> Result<BackupTarget, Error> {
        Passphrase::parse(target.passphrase.0.as_bytes())?;
        let owner = self.owner(&target).await?;
        if owner.is_none() && view.is_rehearsal() && self.has_repositories(&target).await? {
            return Ok(BackupTarget { access: TargetAccess::Restored, owner: new_token(view), ..target });
        }
        let Some(owner) = owner else {
            let owner = new_token(view);
            self.storage.initialize_target(&writable(&target), &passphrase(&target)).await?;
            self.storage.set_owner(&writable(&target), &owner).await?;
            return Ok(BackupTarget { access: TargetAccess::ReadWrite, owner, ..target });
        };
        if !is_own(&owner, view) {
            self.repository(&target, CLUSTER_REPOSITORY).await?;
            return Ok(BackupTarget { access: TargetAccess::Foreign, owner: new_token(view), ..target });
        }
        match self.storage.initialize_target(&writable(&target), &passphrase(&target)).await {
            // A shorter retention is the remedy for a full target.
            Err(error) if error.kind == ErrorKind::Full => {
                self.repository(&target, CLUSTER_REPOSITORY).await?;
            }
            result => result?,
        }
        Ok(BackupTarget { access: TargetAccess::ReadWrite, owner, ..target })
    }

    async fn owner(&self, target: &BackupTarget) -> Result<Option<String>, Error> {
        match self.storage.owner(&read_only(target)).await {
            Err(error) if error.kind == ErrorKind::MissingMarker => Ok(None),
            result => Ok(result?),
        }
    }

    /// Returns the writer whose history a reader follows: this cluster, or the owner of a target that it only reads.
    pub(crate) async fn followed_writer(&self, target: &BackupTarget) -> Result<Option<String>, Error> {
        let is_own = !target.is_read_only() && !target.owner.is_empty();
        let token = if is_own { Some(target.owner.clone()) } else { self.owner(target).await? };
        Ok(token.map(|token| writer(&token).to_owned()))
    }

    async fn has_repositories(&self, target: &BackupTarget) -> Result<bool, Error> {
        match self.repository(target, CLUSTER_REPOSITORY).await {
            Err(Error::Repository(error))
                if matches!(error.kind, ErrorKind::MissingMarker | ErrorKind::NotFound) =>
            {
                Ok(false)
            }
            result => result.map(|_| true),
        }
    }

    /// Fails if another cluster owns a target, and has written backups after those that this one knows.
    pub async fn check_abandoned(&self, target: &BackupTarget, view: &View) -> Result<(), Error> {
        if self.owner(target).await?.is_some_and(|owner| is_own(&owner, view)) {
            return Ok(());
        }
        match later_backup(&self.list(target).await?, view) {
            Some(instant) => Err(Error::TargetInUse(instant)),
            None => Ok(()),
        }
    }

    /// Gives a target a new owner, and returns its token. The backups of the former owner fail from then on.
    pub async fn take_over(&self, target: &BackupTarget, view: &View) -> Result<String, Error> {
        self.repository(target, CLUSTER_REPOSITORY).await?;
        let owner = new_token(view);
        self.storage.set_owner(&writable(target), &owner).await?;
        Ok(owner)
    }
}

fn managers(view: &View) -> impl Iterator<Item = String> {
    view.nodes().filter(|node| node.role == Role::Manager).map(|node| node.id.to_string())
}

fn new_token(view: &View) -> String {
    let word = match view.backup_target().filter(|_| !view.is_rehearsal()) {
        Some(target) => writer(&target.owner).to_owned(),
        None => format!("{:032x}", rand::random::<u128>()),
    };
    format!("{word} {}", Vec::from_iter(managers(view)).join(" "))
}

/// Returns the word of a token, which stays when the managers change or the cluster takes its target back.
pub(crate) fn writer(token: &str) -> &str {
    token.split(' ').next().unwrap_or_default()
}

/// Marks what others have written since the first backup of a writer. Earlier backups are those that it was restored from.
pub(crate) fn mark_foreign(manifests: &mut BTreeMap<String, Manifest>, writer: &str) {
    let Some(first) = manifests.values().filter(|it| it.writer == writer).map(|it| it.instant).min() else {
        return;
    };
    for manifest in manifests.values_mut().filter(|it| !it.writer.is_empty()) {
        manifest.is_foreign = manifest.writer != writer && manifest.instant > first;
    }
}

fn is_own(token: &str, view: &View) -> bool {
    let is_stored = view.backup_target().is_some_and(|target| target.owner == token);
    // A restored state has the token of the cluster that saved it.
    !view.is_rehearsal() && (is_stored || managers(view).any(|id| token.split(' ').any(|word| word == id)))
}

/// Returns the instant of the newest backup, if it is later than all that the cluster has made or was restored from.
fn later_backup(manifests: &[Manifest], view: &View) -> Option<Time> {
    let known = view.backup_records().filter_map(|record| Some(record.newest.as_ref()?.instant)).max();
    manifests.iter().map(|it| it.instant).max().filter(|newest| Some(Timestamp::from(*newest)) > known)
}

#[cfg(test)]
mod tests {
    use model::{BackupRecord, BackupSubject, SavedBackup};
    use store::Change;
    use testkit::notation::parse;

    use super::*;
    use crate::samples::{manifest, time};

    #[test]
    fn cluster_recognizes_its_token_without_a_target_and_a_restored_one_does_not() {
        let token = new_token(&parse("node a manager | node b manager | node c"));

        for (cluster, expected) in [
            ("node a manager | node b manager", true),
            ("node b manager | node d manager", true),
            ("node a down | node b down | node c | node d manager", false),
            ("cluster restored=60s | node a manager", false),
        ] {
            assert_eq!(is_own(&token, &parse(cluster)), expected, "{cluster}");
        }
    }

    #[test]
    fn backup_after_the_restored_one_shows_that_a_target_is_in_use() {
        let manifests = ["a 03-01T00", "b 03-02T00"].map(manifest);

        for (restored, is_in_use) in [(None, true), (Some("03-01T00"), true), (Some("03-02T00"), false)] {
            let mut view = parse("node a");
            let newest =
                restored.map(|at| SavedBackup { id: "a".into(), instant: time(at).into(), size_bytes: 1 });
            view.apply_unchecked(&Change::Put(
                BackupRecord { newest, ..BackupRecord::new(BackupSubject::State) }.into(),
            ));

            assert_eq!(later_backup(&manifests, &view).is_some(), is_in_use, "{restored:?}");
            assert_eq!(later_backup(&[], &view), None);
        }
    }

    #[test]
    fn backups_of_a_resumed_rehearsal_are_foreign_and_chosen_only_by_id() {
        let writers = [("a", "01", "lost"), ("b", "02", "own"), ("c", "03", ""), ("d", "04", "rehearsal")];
        let mut manifests = BTreeMap::from(writers.map(|(id, day, writer)| {
            let manifest = crate::samples::manifest(&format!("{id} 03-{day}T00 r/{id}"));
            (id.to_owned(), Manifest { writer: writer.to_owned(), ..manifest })
        }));

        mark_foreign(&mut manifests, "own");

        assert_eq!(Vec::from_iter(manifests.values().map(|it| it.is_foreign)), [false, false, false, true]);
        for (at, expected) in
            [(crate::BackupSelector::Newest, "c"), (crate::BackupSelector::Id("d".into()), "d")]
        {
            assert_eq!(crate::choose(manifests.values(), &at).unwrap().id, expected);
        }
    }
}
