//! The backup target of the cluster, and requests for backups.

use authorization::Operation;
use model::{BackupRecord, BackupSecret, BackupSubject, BackupTarget, Cluster, TargetAccess, Timestamp};
use store::{BackupGroup, Change, View};

use crate::user::find_cluster;
use crate::{Control, Error, ErrorKind};

impl Control {
    /// Stores a target. A restored cluster stays read-only until it is resumed.
    pub async fn set_backup_target(&self, target: BackupTarget) -> Result<(), Error> {
        let now = (self.clock)();
        self.proposer.update(|view| set(view, target.clone(), now)).await.map(drop)
    }

    /// Stores the new passphrase of a target, provided that the cluster still has that target with its former one.
    pub async fn set_backup_passphrase(
        &self,
        based_on: &BackupTarget,
        passphrase: BackupSecret,
    ) -> Result<(), Error> {
        let decide = |view: &View| {
            let current = find_target(view)?;
            if current.location != based_on.location || current.passphrase != based_on.passphrase {
                return Err(refusal("the backup target has changed meanwhile: try again"));
            }
            Ok(vec![replacement(
                view,
                Some(BackupTarget { passphrase: passphrase.clone(), ..current.clone() }),
            )?])
        };
        self.proposer.update(decide).await.map(drop)
    }

    /// Ends backups. Those in the target stay.
    pub async fn remove_backup_target(&self) -> Result<(), Error> {
        self.proposer.update(remove).await.map(drop)
    }

    /// Ends a rehearsal, and makes the target writable, after it was claimed for `owner`. A cluster without a target needs
    /// no owner.
    pub async fn resume_backups(&self, owner: Option<String>) -> Result<(), Error> {
        let now = (self.clock)();
        self.proposer.update(|view| resume(view, owner.as_deref(), now)).await.map(drop)
    }

    /// Asks for a backup of the state, and of the volumes of a stack or of all. Returns its time and its subjects.
    pub async fn request_backup(
        &self,
        stack: Option<&str>,
    ) -> Result<(Timestamp, Vec<BackupSubject>), Error> {
        let now = (self.clock)();
        let mut subjects = Vec::new();
        let operation = stack.map_or(Operation::Administer("backs up all stacks"), Operation::AccessStack);
        let stored = self.proposer.inner.update(|view| {
            self.proposer.authorize(view, operation)?;
            subjects = subjects_of(view, stack)?;
            let records = subjects
                .iter()
                .map(|it| BackupRecord { requested_at: Some(now), ..view.backup_record_or_new(it) });
            Ok::<Vec<Change>, Error>(records.map(|record| Change::Put(record.into())).collect())
        });
        stored.await?;
        Ok((now, subjects))
    }
}

fn set(view: &View, mut target: BackupTarget, now: Timestamp) -> Result<Vec<Change>, Error> {
    target.validate()?;
    if view.is_rehearsal() {
        target.access = TargetAccess::Restored;
    }
    let same = view.backup_target().filter(|it| it.location.has_same_address(&target.location));
    target.set_at = same.map_or(now, |it| it.set_at);
    let mut changes = vec![replacement(view, Some(target))?];
    if same.is_none() {
        changes.extend(cleared_records(view));
    }
    Ok(changes)
}

fn remove(view: &View) -> Result<Vec<Change>, Error> {
    find_target(view)?;
    Ok(cleared_records(view).chain([replacement(view, None)?]).collect())
}

fn resume(view: &View, owner: Option<&str>, now: Timestamp) -> Result<Vec<Change>, Error> {
    let mut cluster = Cluster { restored_at: None, ..find_cluster(view)?.clone() };
    if let Some(target) = &mut cluster.backup_target {
        let owner = owner.ok_or_else(|| refusal("the backup target has changed meanwhile: try again"))?;
        if target.is_read_only() {
            target.set_at = now;
        }
        (target.access, target.owner) = (TargetAccess::ReadWrite, owner.to_owned());
    }
    Ok(vec![Change::Put(cluster.into())])
}

fn subjects_of(view: &View, stack: Option<&str>) -> Result<Vec<BackupSubject>, Error> {
    if find_target(view)?.is_read_only() {
        return Err(refusal(
            "the backup target is read-only: if no other cluster uses it, run `drover backup resume`",
        ));
    }
    let mut groups = BackupGroup::all(view);
    if let Some(stack) = stack {
        groups.retain(|group| group.has_stack(stack));
        if groups.is_empty() && view.services_of_stack(stack).next().is_none() {
            return Err(Error::not_found("stack", stack));
        }
    }
    let volumes = groups.iter().flat_map(|group| &group.copies).map(store::CoveredCopy::subject);
    Ok(volumes.chain([BackupSubject::State]).collect())
}

/// Removes all results, which say nothing about another target.
fn cleared_records(view: &View) -> impl Iterator<Item = Change> {
    view.backup_records().map(|record| {
        let empty = BackupRecord::new(record.subject.clone());
        Change::Put(BackupRecord { meta: record.meta, options: record.options.clone(), ..empty }.into())
    })
}

fn find_target(view: &View) -> Result<&BackupTarget, Error> {
    view.backup_target()
        .ok_or_else(|| refusal("the cluster has no backup target: use `drover backup target set`"))
}

fn replacement(view: &View, backup_target: Option<BackupTarget>) -> Result<Change, Error> {
    Ok(Change::Put(
        Cluster { backup_target, restored_at: view.restored_at(), ..find_cluster(view)?.clone() }.into(),
    ))
}

fn refusal(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::FailedPrecondition, message)
}

#[cfg(test)]
mod tests {
    use model::{BackupSecret, TargetLocation};
    use testkit::notation::{NOW, parse};

    use super::*;

    fn target(path: &str) -> BackupTarget {
        BackupTarget::new(TargetLocation::Directory(path.into()), BackupSecret("secret".into()))
    }

    fn apply(view: &mut View, verb: impl Fn(&View) -> Result<Vec<Change>, Error>) {
        for change in verb(view).expect("the verb is accepted") {
            view.apply_unchecked(&change);
        }
    }

    #[test]
    fn only_resume_ends_a_rehearsal() {
        let mut view = parse("node a");
        apply(&mut view, |view| {
            set(view, BackupTarget { access: TargetAccess::Restored, ..target("/a") }, NOW)
        });

        for path in ["/a", "/b"] {
            apply(&mut view, remove);
            apply(&mut view, |view| set(view, target(path), NOW));
            assert!(view.is_rehearsal() && subjects_of(&view, None).is_err());
        }
        apply(&mut view, |view| resume(view, Some("new"), NOW));

        assert_eq!(subjects_of(&view, None), Ok(vec![BackupSubject::State]));
        assert_eq!(subjects_of(&view, Some("shop")), Err(Error::not_found("stack", "shop")));
    }

    #[test]
    fn rehearsal_without_a_target_is_resumed() {
        let mut view = parse("cluster restored=60s | node a");
        assert!(resume(&view, None, NOW).is_err());
        apply(&mut view, remove);
        assert!(view.is_rehearsal());

        apply(&mut view, |view| resume(view, None, NOW));

        assert!(!view.is_rehearsal());
    }

    #[test]
    fn results_belong_to_the_address_of_the_target() {
        let mut view = parse("node a");
        apply(&mut view, |view| set(view, target("/a"), NOW));
        view.apply_unchecked(&Change::Put(
            BackupRecord { failures: 1, ..BackupRecord::new(BackupSubject::State) }.into(),
        ));

        for (path, failures) in [("/a", 1), ("/b", 0)] {
            apply(&mut view, |view| set(view, target(path), NOW));
            assert_eq!(view.backup_record_or_new(&BackupSubject::State).failures, failures);
        }
    }
}
